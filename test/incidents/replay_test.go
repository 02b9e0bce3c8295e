package incidents

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
)

func TestHandlersBug(t *testing.T) {
	page := cover(t, "operate/replays.md", "Handling messages again")
	for name, revisions := range map[string]bool{"by id": false, "with revisions": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, options{revisions: revisions})
			deploy := func(handlers func(*instance)) {
				s.billing.stop()
				s.billing.handlers = handlers
				s.billing.start()
				s.flow()
			}
			// Both releases bear a second run, as the page says. Only the first writes wrong amounts.
			release := func(factor string) func(*instance) {
				return func(i *instance) {
					i.handle(orderPlaced, execute("INSERT INTO invoices (id, cents) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET cents = $2"))
					i.handle(orderChanged, execute("UPDATE invoices SET cents = $2::bigint * "+factor+" WHERE id = $1"))
					consumer.Handle(i.Consumer, orderPlaced, func(ctx context.Context, tx *sql.Tx, o order) (err error) {
						if cause := consumer.Message(ctx); cause.Headers["replayof"] == "" {
							_, err = invoiceCreated.EnqueueWithID(ctx, i.box, tx, cause.FollowUpID("billing", "invoice"), cause.Key, o)
						}
						return err
					})
				}
			}
			deploy(release("100"))
			s.flow() // some orders get no further change

			s.connect(s.billing.db)
			s.run(page, `--dry-run`)
			deploy(release("1"))
			s.billing.mayRepeat("the replay has copied it", func(*message) bool { return true })
			s.run(page, `--reason`)
			s.runQuoted(page, `outbox status`)
			s.judge()
		})
	}
}

func TestExpiredMessages(t *testing.T) {
	page := cover(t, "operate/replays.md", "Expired and discarded messages")
	s := newSite(t, options{})
	s.orders.stopRelay()
	s.orders.awaitTraffic(24)
	s.orders.stopTraffic()
	s.orders.db.outbox(operator, "expire --topic orders --after 1s")
	s.await("the messages to be overdue", func() error {
		if column[int](s.orders.db, "SELECT count(*) FROM outbox WHERE created_at > now() - interval '1 second'")[0] > 0 {
			return errors.New("some are young")
		}
		return nil
	})
	s.orders.startRelay()
	s.orders.db.awaitEmpty(outbox.DefaultPrefix)
	s.orders.db.outbox(operator, "expire --topic orders --off")
	expired := func() string { return s.orders.db.outbox(operator, "find --state expired --limit 0 --json") }
	lacked := expired()
	for _, c := range s.services {
		c.excuse("it stays expired", func(m *message) bool { return strings.Contains(lacked, m.id.String()) })
	}
	s.orders.startTraffic()
	s.flow()

	s.connect(s.orders.db)
	s.Replace(`\bcodes\b`, "orders")
	s.runBlock(page, `--state expired`)
	before := lacked
	if lacked = expired(); lacked == before || !strings.Contains(lacked, "order-") {
		t.Errorf("want some keys replayed and some left out, but these are still expired:\n%s", lacked)
	}
	s.judge()
}

// padded is the codec of a message that is too large for billing.
type padded struct{}

func (padded) ContentType() string { return "application/json" }

func (padded) Encode(o order) ([]byte, error) {
	encoded, err := json.Marshal(o)
	return append(encoded, bytes.Repeat([]byte(" "), 1500)...), err
}

func (padded) Decode(payload []byte) (o order, _ error) { return o, json.Unmarshal(payload, &o) }

func TestOversizedMessage(t *testing.T) {
	page := cover(t, "consume/receiving.md", "Oversized and refused messages")
	s := newSite(t, options{prepare: func(s *site) {
		s.billing.configure = func(cfg *consumer.Config) { cfg.Receive.MaxPayload = 1024 }
	}})
	large := orderChanged
	large.Codec = padded{}
	write := func(event outbox.Event[order], id string) *message { // the traffic changes only newer orders
		return s.orders.send(event, func(ctx context.Context, tx *sql.Tx, o *order) error {
			o.ID, o.Cents = id, int64(o.Number)
			_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2, -1) ON CONFLICT (id) DO UPDATE SET cents = $2", o.ID, o.Cents)
			return err
		})
	}
	write(orderPlaced, "quiet")
	write(orderPlaced, "busy")
	write(large, "quiet")
	passed := write(large, "busy")
	write(orderChanged, "busy")
	s.billing.awaitAlarm()
	var letters []string
	s.await("both dead letters", func() error {
		letters = column[string](s.billing.db, "SELECT min(id::text) FROM billing_parked WHERE state = 'dead' GROUP BY key_hash")
		if len(letters) < 2 {
			return fmt.Errorf("billing has %q", letters)
		}
		return nil
	})

	s.billing.stop()
	s.billing.configure = nil
	s.billing.start()
	s.billing.allowCatchUp()
	s.await("the newer message to wait", func() error {
		if column[int](s.billing.db, "SELECT count(*) FROM billing_parked WHERE type = 'order.changed' AND state = 'held'")[0] == 0 {
			return errors.New("none is held")
		}
		return nil
	})
	s.connect(s.billing.db)
	s.Replace(`--id ID`, "--id "+strings.Join(letters, " --id "))
	s.Replace(`--since 2h`, "--since "+s.began+" --before-first-run")
	s.run(page, `^outbox discard`)
	low := strings.Replace(s.Local(t, page.Take(`^outbox catch-up`)), "8388608", "1024", 1)
	if code, output := s.try(low + " --dry-run"); code == 0 || !strings.Contains(output, "would refuse a message again") {
		t.Errorf("with the old limit, the catch-up exits with %d:\n%s", code, output)
	}
	if output := s.runTo(3, page, `^outbox catch-up`); !strings.Contains(output, "busy") {
		t.Errorf("the catch-up does not list the key that has gone on:\n%s", output)
	}
	s.billing.excuse("its key has gone on", func(m *message) bool { return m == passed })
	s.judge()
	if slices.Contains(s.billing.handled(), passed) {
		t.Errorf("billing has handled %v", passed)
	}
}
