package inbox_test

import (
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestNewRefuses(t *testing.T) {
	if _, err := inbox.New(nil, inbox.Config{}); !errors.Is(err, outbox.ErrInvalid) {
		t.Errorf("no dialect: got %v, want ErrInvalid", err)
	}
	for want, cfg := range map[string]inbox.Config{
		"Config.Tries":        {Tries: -1},
		"Config.TxOptions":    {TxOptions: &sql.TxOptions{ReadOnly: true}},
		"Config.MinRetention": {MinRetention: -1},
		"Config.ResumeGrace":  {ResumeGrace: -2},
		"prefix":              {Prefix: strings.Repeat("x", 5000)},
	} {
		if _, err := inbox.New(sqlite.New(), cfg); !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrInvalid about %q", err, want)
		}
	}
}
