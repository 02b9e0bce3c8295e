package incidents

import (
	"context"
	"database/sql"
	"slices"
	"sync/atomic"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"
)

// A service is a consumer. Its name is also its prefix and its user. The next start reads the fields.
type service struct {
	s         *site
	name      string
	db        *database
	from      *sender
	source    source
	topics    []string
	handlers  func(*instance)
	configure func(*consumer.Config)
	sends     *sender // its outbox for follow-up events, if any; that relay starts and stops with it
	table     string  // if set, the judge compares its columns id and cents with the orders

	instance *instance
	failures atomic.Int64 // of its handlers
	allowances
}

// An instance is a running service.
type instance struct {
	*consumer.Consumer
	*program
	service *service
	box     *outbox.Outbox // for follow-up events
}

type (
	handlerOf[T any] = func(context.Context, *sql.Tx, T) error
	handler          = handlerOf[order]
)

// newService creates a consumer's tables and grants. Set its handlers, and start it.
func (s *site) newService(name string, db *database, from *sender) *service {
	s.t.Helper()
	c := &service{s: s, name: name, db: db, from: from, source: from.source, topics: from.topics}
	db.migrate(name, name, "relay", "consumer")
	db.createTable(name, c.effects()+" (place bigint GENERATED ALWAYS AS IDENTITY, number bigint, cents bigint)")
	if c.source == fromSubscription {
		from.db.grant(outbox.DefaultPrefix, name, "subscriber")
	}
	s.services = append(s.services, c)
	return c
}

// effects names the table in which the handlers record each message for the judge.
func (c *service) effects() string { return "effects_of_" + c.name }

// allowCatchUp gives the operator the further roles that a catch-up needs.
func (c *service) allowCatchUp() { c.db.grant(c.name, operator, "relay", "consumer") }

// handle adds a handler, which may be nil, and records its effect for the judge.
func (i *instance) handle(event outbox.Event[order], f handler) {
	consumer.Handle(i.Consumer, event, func(ctx context.Context, tx *sql.Tx, o order) error {
		if f != nil {
			if err := f(ctx, tx, o); err != nil {
				if ctx.Err() == nil {
					i.service.failures.Add(1)
				}
				return err
			}
		}
		_, err := tx.ExecContext(ctx, "INSERT INTO "+i.service.effects()+" (number, cents) VALUES ($1, $2)", o.Number, o.Cents)
		return err
	})
}

// start starts the service. It does not wait until that is ready.
func (c *service) start() {
	t := c.s.t
	t.Helper()
	i := &instance{program: c.s.newProgram(c.name), service: c}
	pool := i.open(c.db, c.name)
	cfg := consumer.Config{Name: c.name, Source: c.openSource(i.program), Revisions: c.from.revisions, Logger: i.logger()}
	if c.configure != nil {
		c.configure(&cfg)
	}
	var err error
	i.Consumer, err = consumer.Open(t.Context(), pool, postgres.New(), cfg)
	must(t, err)
	if c.sends != nil {
		i.box = c.sends.open(i.program, pool)
		c.sends.startRelay()
	}
	c.handlers(i)
	c.instance = i
	i.start(t, i.Run)
}

func (c *service) stop() {
	if c.isRunning() {
		c.instance.stop()
		c.instance = nil
	}
	if c.sends != nil {
		c.sends.stopRelay()
	}
}

func (c *service) isRunning() bool { return c.instance != nil }

// retire stops the service for good, so that the judge leaves it out.
func (c *service) retire() {
	c.stop()
	c.s.services = slices.DeleteFunc(c.s.services, func(other *service) bool { return other == c })
}
