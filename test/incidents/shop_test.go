package incidents

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
)

// An order is the payload of all events. Its ID is their key.
type order struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
	// Number tells the judge which message this is. A follow-up event has that of its cause.
	Number int `json:"number"`
}

var (
	orderPlaced    = outbox.Event[order]{Topic: "orders", Type: "order.placed"}
	orderChanged   = outbox.Event[order]{Topic: "orders", Type: "order.changed"}
	invoiceCreated = outbox.Event[order]{Topic: "invoices", Type: "invoice.created"}
)

// openShop creates the databases, the users and the services.
func (s *site) openShop() {
	s.orders = s.newProducer()

	s.billing = s.newService("billing", s.newDatabase("billing"), s.orders.sender)
	s.invoices = s.newSender("billing", s.billing.db, fromSubscription, "invoices")
	s.billing.sends, s.billing.table, s.billing.handlers = s.invoices, "invoices", s.handleInvoices
	s.billing.db.createTable("billing", "invoices (id text PRIMARY KEY, cents bigint)")

	s.warehouse = s.newService("warehouse", s.newDatabase("warehouse"), s.orders.sender)
	s.warehouse.table, s.warehouse.handlers = "parcels", copyOrders("parcels")
	s.warehouse.db.createTable("warehouse", "parcels (id text PRIMARY KEY, cents bigint)")

	s.ledger = s.newService("ledger", s.newDatabase("ledger"), s.invoices)
	s.ledger.handlers = func(i *instance) { i.handle(invoiceCreated, nil) }
	s.ledger.excused = allowance{func(m *message) bool { return m.event != orderPlaced || s.billing.excused.has(m) }}
}

// copyOrders returns handlers that keep a table of the orders.
func copyOrders(table string) func(*instance) {
	return func(i *instance) {
		i.handle(orderPlaced, execute("INSERT INTO "+table+" (id, cents) VALUES ($1, $2)"))
		i.handle(orderChanged, execute("UPDATE "+table+" SET cents = $2 WHERE id = $1"))
	}
}

// execute returns a handler that runs a statement with an order's id and cents.
func execute(statement string) handler {
	return func(ctx context.Context, tx *sql.Tx, o order) error {
		_, err := tx.ExecContext(ctx, statement, o.ID, o.Cents)
		return err
	}
}

// handleInvoices adds billing's handlers.
func (s *site) handleInvoices(i *instance) {
	copyOrders("invoices")(i)
	consumer.Handle(i.Consumer, orderPlaced, i.announceInvoice)
}

// announceInvoice enqueues billing's follow-up event.
func (i *instance) announceInvoice(ctx context.Context, tx *sql.Tx, o order) (err error) {
	cause := consumer.Message(ctx)
	if i.service.s.randomIDs {
		_, err = invoiceCreated.Enqueue(ctx, i.box, tx, cause.Key, o)
	} else {
		_, err = invoiceCreated.EnqueueWithID(ctx, i.box, tx, cause.FollowUpID("billing", "invoice"), cause.Key, o)
	}
	return err
}
