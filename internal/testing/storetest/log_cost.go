package storetest

import (
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// testLogCost checks that a page of the log costs the same, however many rows come before and after it.
//
//nolint:contextcheck // the fixture has the context
func testLogCost(f *Fixture) {
	ctx, conn, lease := f.Context(), f.metered(), f.Claim(1, "me")
	tables := sqlrepair.New(f.Resolved().SQL(), conn)
	// grow adds settles, and returns the first row of the one in their middle.
	grow := func(settles int) sqlrepair.Entry {
		var middle [16]byte
		for i := range settles {
			messages := ofOwnKeys("other", 100)
			if i == settles/2 {
				middle = messages[0].ID
			}
			f.Insert(messages...)
			f.settleOnly(lease, dialect.Settlement{Archive: true, Published: RefsOf(f.Ready(1, 0, dialect.Limit{Rows: len(messages)}))})
		}
		rows, err := tables.LogOf(ctx, [][16]byte{middle})
		f.OK(err)
		f.Is("rows of an id", len(rows), 1)
		return rows[0]
	}
	costs := func(at sqlrepair.Entry) map[string]int64 {
		ids, cursor := [][16]byte{at.ID}, dialect.Cursor{DoneAt: at.At, Pos: at.Pos}
		bounded := dialect.Cursor{DoneAt: at.At, Pos: at.Pos, Until: lastMicro}
		counts := make(map[string]int64)
		for name, call := range map[string]func() error{
			"the first page":        func() error { return second(tables.Log(ctx, dialect.Cursor{}, 20)) },
			"a later page":          func() error { return second(tables.Log(ctx, cursor, 20)) },
			"a page before a time":  func() error { return second(tables.Log(ctx, bounded, 20)) },
			"the row before a time": func() error { return second(tables.LastBefore(ctx, at.At)) },
			"the rows of an id":     func() error { return second(tables.LogOf(ctx, ids)) },
			"a message's size":      func() error { return second(tables.Sizes(ctx, dialect.DoneTable, ids)) },
			"a message":             func() error { return second(tables.Messages(ctx, dialect.DoneTable, ids)) },
		} {
			counts[name] = f.reads(conn, "{done}", name, call)
		}
		return counts
	}
	few := costs(grow(4))
	for name, many := range costs(grow(12)) {
		if many > few[name]*3/2+20 {
			f.Errorf("%s takes %d reads, and %d with a quarter of the log", name, many, few[name])
		}
	}
}
