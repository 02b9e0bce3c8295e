package conformance

import (
	"context"
	"database/sql"
	"math"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/receive"
)

// serverBound is how long a server may keep the transaction of a lost client; see [optional.Bounder].
const serverBound = time.Minute

var lostMachineFreesItsLocks = Scenario{
	Name: "Consumer/LostMachineFreesItsLocks",
	Promise: "if a consumer's machine vanishes in a handler and its connections stay open, the server ends its transactions, " +
		"and another instance handles each message once and in order",
	Needs: []Need{Networked},
	lanes: 1,
	run: func(t *trial) {
		network, distant := t.proxied()
		defer network.Cut() // after a failure, the lost transactions would block the cleanup
		t.skipIfUnbounded(distant)
		in := t.second()
		t.start()

		// The first instance never commits. Its errors are expected, so it has no observer.
		f := &feed{t: t}
		f.add(receive.Batch, deliveries(t.incoming(t.spread(12, inTurn(3))...)...)...)
		cfg := consumer.Config{Name: "consumer", Logger: silent, Relay: quick(t.nextName())}
		cfg.Relay.MaxAttempts = math.MaxInt32
		cfg.Relay.Lease = 5 * time.Second
		cfg.Relay.Grace = time.Millisecond
		cfg.Handlers.Timeout = 5 * time.Second
		first, err := consumer.New(t.boxOf(new(in.Tables()), distant, t.target.Dialect), cfg)
		t.must(err, "new consumer")
		var lost atomic.Bool
		handleAll(first, func(ctx context.Context, tx *sql.Tx, _ int64) error {
			m := consumer.Message(ctx)
			if err := t.takeEffect(ctx, tx, &m); err != nil {
				return err
			}
			network.Vanish()
			lost.Store(true)
			return errKilled
		})
		r, err := receive.New(in, receive.Config{Logger: silent})
		t.must(err, "new receiver")
		t.onCleanup(func() { _ = r.Close() })
		t.background("a receiver", func(ctx context.Context) error { return r.Run(ctx, f) })
		t.await("the deliveries to be stored", f.drained)
		t.background("the lost consumer", func(ctx context.Context) error {
			if err := first.Run(ctx); !lost.Load() {
				return err
			}
			return nil
		})
		t.await("a handler to lose its machine", lost.Load)

		due := time.Now().Add(serverBound)
		t.consume(in, consumer.Config{}, nil)
		t.await("the server to end the lost transactions, and another instance to handle their messages", func() bool {
			if time.Now().Before(due) {
				t.advance()
			}
			return t.broker.distinct() == 12
		})
		t.awaitWaiting(in, 0, 0, 0)
		t.finishWithoutDuplicates()
	},
}

// skipIfUnbounded skips the scenario unless the server ends the transactions of db's lost sessions by itself.
func (t *trial) skipIfUnbounded(db *sql.DB) {
	bounder, ok := dialect.As[optional.Bounder](t.box.Store())
	if !ok {
		t.skip(gap("the engine finds a lost client only by the server's keepalive probes, which the suite's proxy answers",
			byHand("the loss of a consumer's machine")))
	}
	why, err := bounder.Unbounded(t.ctx, db)
	t.must(err, "read the server's bound on transactions")
	if why != "" {
		t.skip(gap("the server keeps a lost client's transactions too long", why))
	}
}
