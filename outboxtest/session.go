package outboxtest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

// This file serves tests that run in one transaction. Their driver turns transactions into savepoints, which must not overlap.

// sharesSession reports whether two connections of o's pool are the same to the driver.
func sharesSession(ctx context.Context, o *outbox.Outbox) bool {
	if !pool.Use(engine.Of(o), o.DB()).Has(2) {
		return false
	}
	var sessions [2]reflect.Value
	for i := range sessions {
		conn, err := o.DB().Conn(ctx)
		if err != nil {
			return false // the relay reports it
		}
		defer func() { _ = conn.Close() }() // not sooner, or the pool would return it again
		_ = conn.Raw(func(session any) error {
			sessions[i] = reflect.ValueOf(session)
			return nil
		})
	}
	return sessions[0].Comparable() && sessions[0].Equal(sessions[1])
}

// takeTurns leaves db one connection beside those that the test holds.
func takeTurns(ctx context.Context, db *sql.DB) (restore func(), err error) {
	// A timeout closes its connection. If that were the last one, the driver would roll the test back.
	spare, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	before := db.Stats()
	db.SetMaxOpenConns(1) // closes all idle connections but one
	db.SetMaxOpenConns(before.InUse + 1)
	return func() {
		db.SetMaxOpenConns(before.MaxOpenConnections)
		_ = spare.Close() // it fails only if it is closed already
	}, nil
}

// explainTimeouts is a [relay.Middleware] that spares a handler that waits for a second connection its further attempts.
func explainTimeouts(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
	errs := next.Publish(ctx, messages)
	if handling.CallOf(ctx).Record != nil { // the handler has no transaction, so it may use the pool
		return errs
	}
	for i, err := range errs {
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			errs[i] = relay.Permanent(fmt.Errorf("%w: the test runs in one transaction, so the handler must query through its tx, not the pool", err))
		}
	}
	return errs
}

// finishCleanup does now what c would later do in the background, amid the test's own transactions.
func finishCleanup(ctx context.Context, c *consumer.Consumer) {
	c.Classify("", "").Rules.Consumer.Flush(ctx)
}
