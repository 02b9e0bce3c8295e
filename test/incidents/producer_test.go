package incidents

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/relay"
)

// A sender is a service's outbox for outgoing messages, and its relay. The next start reads the fields.
type sender struct {
	s         *site
	name      string // of its user
	db        *database
	source    source
	topics    []string // that a new service reads
	revisions bool
	configure func(*relay.Config)

	relay *program
	ready func(context.Context) error
}

func (s *site) newSender(name string, db *database, source source, topics ...string) *sender {
	db.migrate(outbox.DefaultPrefix, name, "producer", "relay")
	if source == fromSubscription {
		db.outbox(owner, "subscribers --enable")
	}
	return &sender{s: s, name: name, db: db, source: source, topics: topics}
}

// open returns the outbox for a program.
func (o *sender) open(p *program, pool *sql.DB) *outbox.Outbox {
	box, err := outbox.New(pool, postgres.New(), outbox.Config{Revisions: o.revisions, Logger: p.logger()})
	must(o.s.t, err)
	return box
}

func (o *sender) startRelay() {
	o.s.t.Helper()
	p := o.s.newProgram("the relay of " + o.name)
	box := o.open(p, p.open(o.db, o.name))
	cfg := relay.Config{Observer: relay.NewLog(box, relay.LogConfig{Logger: p.logger()})}
	if o.configure != nil {
		o.configure(&cfg)
	}
	r, err := relay.New(box, o.publisher(p), cfg)
	must(o.s.t, err)
	o.relay, o.ready = p, r.Ready
	p.start(o.s.t, r.Run)
}

func (o *sender) stopRelay() {
	o.relay.stop()
	o.relay = nil
}

// A producer is the service orders. It remembers what it has committed.
type producer struct {
	*sender
	// step makes one change of the traffic. The default is placeOrChange.
	step    func(context.Context, *outbox.Outbox) error
	traffic *program

	mu       sync.Mutex // makes the messages' numbers follow their commits
	messages []*message
}

// A message is one that orders has committed.
type message struct {
	order
	id    uuid.UUID
	event outbox.Event[order]
}

func (m *message) String() string {
	return fmt.Sprintf("message %d (%s of %s, %v)", m.Number, m.event.Type, m.ID, m.id)
}

func (s *site) newProducer() *producer {
	p := &producer{sender: s.newSender("orders", s.newDatabase("orders"), s.source, "orders")}
	p.revisions, p.step = s.revisions, p.placeOrChange
	p.db.createTable(p.name, "orders (id text PRIMARY KEY, cents bigint, number bigint)")
	return p
}

// committed returns all messages so far. Each one's index is its number.
func (p *producer) committed() []*message {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.messages)
}

// commit runs change in a transaction, and enqueues an event with the order that it has filled in. The order has its number already.
func (p *producer) commit(ctx context.Context, box *outbox.Outbox, event outbox.Event[order], change handlerOf[*order]) (*message, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := &message{order: order{Number: len(p.messages)}, event: event}
	err := box.InTx(context.WithoutCancel(ctx), nil, func(ctx context.Context, tx *sql.Tx) (err error) {
		if err = change(ctx, tx, &m.order); err == nil {
			m.id, err = event.Enqueue(ctx, box, tx, m.ID, m.order)
		}
		return err
	})
	if err == nil {
		p.messages = append(p.messages, m)
	}
	return m, err
}

// send is like commit, for the test's own goroutine.
func (p *producer) send(event outbox.Event[order], change handlerOf[*order]) *message {
	p.s.t.Helper()
	once := p.s.newProgram(p.name)
	defer once.stop()
	m, err := p.commit(p.s.t.Context(), p.open(once, once.open(p.db, p.name)), event, change)
	must(p.s.t, err)
	return m
}

// placeOrChange places an order with every third message. The others change the four newest orders in turn.
// No id is used twice, even after a restore.
func (p *producer) placeOrChange(ctx context.Context, box *outbox.Outbox) error {
	if len(p.committed())%3 != 0 {
		if _, err := p.commit(ctx, box, orderChanged, changeOrder); !errors.Is(err, sql.ErrNoRows) {
			return err
		}
	}
	_, err := p.commit(ctx, box, orderPlaced, placeOrder)
	return err
}

func placeOrder(ctx context.Context, tx *sql.Tx, o *order) error {
	o.ID, o.Cents = fmt.Sprint("order-", o.Number), int64(100+o.Number)
	_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2, $3)", o.ID, o.Cents, o.Number)
	return err
}

func changeOrder(ctx context.Context, tx *sql.Tx, o *order) error {
	const update = `UPDATE orders SET cents = $1 WHERE id = (SELECT id FROM orders ORDER BY number DESC OFFSET $2 LIMIT 1) RETURNING id`
	o.Cents = int64(100 + o.Number)
	return tx.QueryRowContext(ctx, update, o.Cents, o.Number%4).Scan(&o.ID)
}

// startTraffic commits about ten messages a second.
func (p *producer) startTraffic() {
	p.traffic = p.s.newProgram(p.name)
	box, step := p.open(p.traffic, p.traffic.open(p.db, p.name)), p.step
	p.traffic.start(p.s.t, func(ctx context.Context) error {
		for backoff.Sleep(ctx, 100*time.Millisecond) {
			if err := step(ctx, box); err != nil {
				return err
			}
		}
		return nil
	})
}

func (p *producer) stopTraffic() { p.traffic.stop() }

// awaitTraffic waits until n more messages are committed.
func (p *producer) awaitTraffic(n int) {
	p.s.t.Helper()
	want := len(p.committed()) + n
	await.True(p.s.t, "more traffic", func() bool { return len(p.committed()) >= want || p.s.t.Failed() })
}
