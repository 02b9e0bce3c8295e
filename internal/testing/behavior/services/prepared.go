package main

import (
	"context"

	"gorm.io/gorm"

	"github.com/outbox-suite/outbox/consumer"
)

// prepared handles messages with GORM's PrepareStmt, which keeps a statement for each distinct text.
func prepared(ctx context.Context, a *app) {
	a.gorm = a.gorm.Session(&gorm.Session{PrepareStmt: true})
	cache, _ := a.gorm.Statement.ConnPool.(*gorm.PreparedStmtDB)

	c := must(consumer.Open(ctx, a.db, a.dialect, consumer.Config{
		Name:     "billing",
		Handlers: consumer.Settings{Timeout: never},
		Relay:    untilEmpty,
	}))
	var kept []int // the messages share a key, so their handlers run in turn
	a.handle(c, placed, func(ctx context.Context, tx transaction, e Entry) error {
		kept = append(kept, len(cache.Stmts.Keys()))
		must(credited.Enqueue(ctx, a.box, tx.outbox, e.Account, e))
		return tx.save(e)
	})
	check(a.inTx(ctx, func(tx transaction) error {
		for n := range series {
			must(placed.Enqueue(ctx, c.Outbox(), tx.outbox, "lea", Entry{"lea", n}))
		}
		return nil
	}))
	check(c.Run(ctx))
	report("statements added after the first message", kept[series-1]-kept[1])
	report("entries", a.entries(ctx, "lea"))
}
