package incidents

import (
	"context"
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/consumer"
)

// Billing's own dump has only its own tables. The outboxes stay as they are.
func TestRestoreOwnDump(t *testing.T) {
	page := cover(t, "operate/backups.md", "Your application's own dump")
	page.LeaveOut(`ran\.json`, "billing has no jobs, and cmd/outbox runs these lines")
	s := newSite(t, options{})
	tables := " --table invoices --table " + s.billing.effects()
	s.env["OWNER_DSN"] = s.billing.db.dsn(owner)

	s.billing.stop()
	s.Replace(`2026-01-31T03:00:00Z`, now())
	s.sh(`pg_dump --format=custom --dbname "$OWNER_DSN" --file own.dump` + tables)
	s.billing.start()
	s.flow()
	s.billing.sends.stopRelay() // some follow-up events wait
	s.flow()
	s.sh(`echo '{"topic":"invoices","type":"invoice.voided"}' | outbox enqueue`, "OUTBOX_DSN="+s.billing.db.dsn("billing")) // the ledger has no handler for it
	s.billing.stop()
	s.sh(`pg_restore --clean --single-transaction --dbname "$OWNER_DSN" own.dump`)
	s.flow()

	s.connect(s.billing.db)
	s.Replace(`^outbox discard`, "$0 --type invoice.voided")
	s.run(page, `^outbox discard`)
	s.billing.handlers = func(i *instance) {
		copyOrders("invoices")(i)
		consumer.Handle(i.Consumer, orderPlaced, func(ctx context.Context, tx *sql.Tx, o order) error {
			if consumer.Message(ctx).Headers["replayof"] != "" {
				return nil
			}
			return i.announceInvoice(ctx, tx, o)
		})
	}
	s.run(page, `^outbox replay`)
	s.billing.start()
	s.judge()
}
