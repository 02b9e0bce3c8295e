package endtoend

import (
	"log/slog"
	"strings"

	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// direct is no broker: the producer's relays store in the consumer's database.
var direct = broker{name: "direct", publisher: publishDirect}

// publishDirect takes the name of the consumer's engine and its DSN, with a space between them.
func publishDirect(url string) (relay.Publisher, error) {
	var to spec
	to.Engine, to.DSN, _ = strings.Cut(url, " ")
	o, err := to.outbox(billing)
	if err != nil {
		return nil, err
	}
	return receive.New(o, receive.Config{Logger: slog.New(slog.DiscardHandler)})
}
