package pgtest

import (
	"fmt"
	"math"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// repairs returns the steps that an operator's command repeats. They use the rows numbered n, if those exist.
func repairs(f *storetest.Fixture, n int) []operation {
	ctx, db, s := f.Context(), f.DB, f.Store
	tables := sqlrepair.New(s.SQL(), db)
	id := uuid.MustParse(fmt.Sprintf("%032d", n))
	retries, published := dialect.Filter{States: []string{dialect.Retry}}, dialect.Filter{Topic: "t", Outcome: dialect.Published}
	retry := dialect.Filter{IDs: [][16]byte{id}, States: []string{dialect.Retry, dialect.Dead}}
	archive := dialect.Cursor{Until: math.MaxInt64 / 2000, Begun: math.MaxInt64 / 2000}
	after := int64(firstRetry + n)
	return []operation{
		{"a later page", 30, func() error { return second(tables.Parked(ctx, retries, after, 3)) }},
		{"a later page with content", 30, func() error { return second(s.Parked(ctx, db, retries, after, 3)) }},
		{"a page of done rows", 30, func() error { return second(tables.Done(ctx, published, archive, 3)) }},
		{"a page of the log", 30, func() error { return second(tables.Log(ctx, dialect.Cursor{}, 3)) }},
		{"LastBefore", 30, func() error { return second(tables.LastBefore(ctx, archive.Until)) }},
		{"LogOf", 30, func() error { return second(tables.LogOf(ctx, retry.IDs)) }},
		{"Sizes of done rows", 30, func() error { return second(tables.Sizes(ctx, dialect.DoneTable, retry.IDs)) }},
		{"Messages that are done", 30, func() error { return second(tables.Messages(ctx, dialect.DoneTable, retry.IDs)) }},
		{"Messages that are ready", 30, func() error { return second(tables.Messages(ctx, dialect.ReadyTable, retry.IDs)) }},
		{"OldestRecord", 30, func() error { return second(tables.OldestRecord(ctx)) }},
		{"HasProgress", 30, func() error { return second(tables.HasProgress(ctx)) }},
		{"Lookup", 30, func() error { return second(tables.Lookup(ctx, dialect.ParkedTable, retry)) }},
		{"Parked by id", 30, func() error { return second(s.Parked(ctx, db, retry, 1, 3)) }},
		{"Replayable", 150, func() error { return third(s.Replayable(ctx, db, published, &archive, 3)) }},
		{"Replay", 150, func() error { return third(s.Replay(ctx, db, published, &archive, 3)) }},
		{"Replay by id", 80, func() error { return third(s.Replay(ctx, db, dialect.Filter{IDs: retry.IDs}, &archive, 3)) }},
		{"Requeue", 80, func() error { return second(s.Requeue(ctx, db, retry, 3)) }},
		{"Discard", 80, func() error { return second(s.Discard(ctx, db, retry, 3)) }},
		{"DiscardReady", 40, func() error { return second(s.DiscardReady(ctx, db, 1, []dialect.Ref{{Place: int64(n), ID: id}})) }},
	}
}
