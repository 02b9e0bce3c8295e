package broker

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// kinds lists all that the command can publish to or receive from, in the order of the help.
var kinds = []kind{
	stdoutKind, fileKind, webhookKind, natsKind, kafkaKind, redisKind, rabbitKind,
	sqsKind, snsKind, pubsubKind, amqp1Kind, serviceBusKind, databaseKind, subscribersKind, discardKind,
}

// A kind is a broker, or something else that a URL can name.
type kind struct {
	system  string // the attribute messaging.system
	schemes []string

	publisher     func(b *brokerURL, source string) (relay.Publisher, error)
	publisherForm form
	source        func(b *brokerURL, s *Source) (receive.Source, error) // nil if there is none
	sourceForm    form

	// destination names the broker's destination for a topic, for traces. Only brokers have it, and
	// only their URLs have options after a question mark.
	destination destinationFunc
}

// A destinationFunc names a topic's destination, given the path and options of a publisher's URL.
type destinationFunc func(path string, options url.Values, topic string) string

// A form is an entry of the help: an example of a URL, and the text that explains it.
type form struct{ url, text string }

// kindOf returns the kind with a URL's scheme, or the zero kind.
func kindOf(url string) kind {
	scheme, _, _ := strings.Cut(url, ":")
	for _, k := range kinds {
		if slices.Contains(k.schemes, strings.ToLower(scheme)) {
			return k
		}
	}
	return kind{}
}

// HasScheme reports whether a publisher or a source has the scheme.
func HasScheme(scheme string) bool { return kindOf(scheme).schemes != nil }

// prefixOr returns the destination of a broker whose option fixed sends all topics to one place.
func prefixOr(fixed string) destinationFunc {
	return func(_ string, options url.Values, topic string) string {
		return cmp.Or(options.Get(fixed), options.Get("prefix")+topic)
	}
}

// Forms lists the publishers for the help.
func Forms() string { return listForms(func(k kind) form { return k.publisherForm }) }

// SourceForms lists the sources for the help.
func SourceForms() string { return listForms(func(k kind) form { return k.sourceForm }) }

func listForms(of func(kind) form) string {
	const width = 20
	const margin = width + 3
	indent := "\n" + strings.Repeat(" ", margin)
	var list strings.Builder
	for _, k := range kinds {
		f, gap := of(k), " "
		if len(f.url) >= width {
			gap = indent
		}
		if f.url != "" {
			lines := cli.Wrap(f.text, cli.Width-margin)
			fmt.Fprintf(&list, "  %-*s%s%s\n", width, f.url, gap, strings.Join(lines, indent))
		}
	}
	return list.String()
}
