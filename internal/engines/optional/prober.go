package optional

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// A Prober is a [dialect.Watch] of a database that spreads its outboxes over nodes, which fail one by one.
type Prober interface {
	// Probe finds the node of each outbox and tests it. It returns an error for each outbox whose node does not
	// answer. Call it before each pass over the outboxes: the watch's other methods rely on what it found.
	// It sets its own timeouts, since its time grows with the number of silent nodes.
	Probe(ctx context.Context, outboxes []dialect.Tables) (unreachable map[dialect.Tables]error, err error)
}
