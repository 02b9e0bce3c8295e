package broker

import (
	"errors"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/publish/discard"
	"github.com/outbox-suite/outbox/publish/file"
	"github.com/outbox-suite/outbox/relay"
)

var stdoutKind = kind{
	system: "stdout", schemes: []string{"stdout"},
	publisherForm: form{"stdout:", "one CloudEvent per line; accepted when written"},
	publisher: func(b *brokerURL, source string) (relay.Publisher, error) {
		if err := b.bare(); err != nil {
			return nil, err
		}
		return file.NewStream(b.process.Stdout, file.Config{Source: source})
	},
}

var fileKind = kind{
	system: "file", schemes: []string{"file"},
	publisherForm: form{"file:path", `the same, appended to a file that several relays may share;
accepted when it is on disk`},
	publisher: func(b *brokerURL, source string) (relay.Publisher, error) {
		if database.NamesDatabase("file:" + b.rest) {
			return nil, errors.New("file: appends lines of JSON, but this file is a database: write sqlite: as the scheme, to deliver into its outbox")
		}
		if path := strings.TrimPrefix(b.rest, "//"); path != "" {
			return file.New(path, file.Config{Source: source})
		}
		return nil, errors.New("file: needs a path, for example file:out.ndjson")
	},
}

var discardKind = kind{
	system: "discard", schemes: []string{"discard"},
	publisherForm: form{"discard:", "accepted and thrown away"},
	publisher: func(b *brokerURL, _ string) (relay.Publisher, error) {
		if err := b.bare(); err != nil {
			return nil, err
		}
		return discard.New(), nil
	},
}

// bare returns an error if the URL has more than its scheme.
func (b *brokerURL) bare() error {
	if b.rest != "" {
		return fmt.Errorf("publisher %s: takes nothing after its colon", b.scheme)
	}
	return nil
}
