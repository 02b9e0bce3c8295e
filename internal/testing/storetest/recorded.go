package storetest

import (
	"database/sql"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/peek"
)

// RepairStatements is like [Fixture.MoveStatements] for the statements that list messages, read the log, tally keys and undo a discard.
func (f *Fixture) RepairStatements(executed func() []string) string {
	f.Helper()
	delayed := Message("a", Key(0))
	lane := delayed.Lane
	delayed.Delay = time.Hour
	f.OK(f.TryInsert(delayed, Message("b", Key(0)), Message("c", Key(0))))
	f.discardEach("a b")

	ctx, tables, before := f.Context(), sqlrepair.New(f.Resolved().SQL(), f.DB), len(executed())
	rows := func(list []sqlrepair.Row, err error) []sqlrepair.Row {
		f.OK(err)
		return list
	}
	now, err := tables.Now(ctx)
	f.OK(err)
	all := dialect.Cursor{Until: now + time.Hour.Microseconds()}
	_, err = tables.DoneEdge(ctx, all, 9)
	f.OK(err)
	for _, table := range []dialect.Table{dialect.ReadyTable, dialect.ParkedTable, dialect.DoneTable} {
		rows(tables.Lookup(ctx, table, peek.EveryCondition(1)))
	}
	rows(tables.Parked(ctx, dialect.Filter{}, 0, 9))
	rows(tables.Parked(ctx, dialect.Filter{}, 1, 9))
	rows(tables.ReadyOfKeys(ctx, nil, lane, 0, 9, 9))
	rows(tables.ReadyOfKeys(ctx, []int64{1, 2}, lane, 0, 9, 9))
	ready := rows(tables.Ready(ctx, dialect.Filter{}, lane, 0, 9))
	f.OK(tables.Hold(ctx, lane, ready))
	f.readLog(tables, all, [][16]byte{delayed.ID})
	done := rows(tables.Done(ctx, dialect.Filter{States: []string{dialect.Discarded}}, all, 9))
	restored, err := tables.Restore(ctx, lane, done)
	f.OK(err)
	f.Is("restored rows", restored, 2)

	rows(tables.DoneWithReason(ctx, dialect.Filter{Outcome: dialect.Published}, all, 9))
	f.readForEdit(tables, [][16]byte{delayed.ID})
	_, err = tables.Deadlines(ctx, [][16]byte{delayed.ID})
	f.OK(err)
	_, err = tables.DoneContents(ctx, [][16]byte{delayed.ID}, true)
	f.OK(err)
	_, err = tables.TallyReady(ctx, lane, 0, 9)
	f.OK(err)
	_, err = tables.TallyParked(ctx, lane, []int64{1, 2})
	f.OK(err)
	_, err = tables.TallyDone(ctx, dialect.Filter{Outcome: dialect.Published}, []int64{1, 2}, 0, all.Until)
	f.OK(err)
	_, err = tables.CountBacklog(ctx)
	f.OK(err)
	_, err = tables.HasFailedRetry(ctx, 2)
	f.OK(err)
	_, _, err = tables.FirstDue(ctx)
	f.OK(err)
	_, err = tables.Heads(ctx)
	f.OK(err)
	_, err = tables.Backlog(ctx, 9)
	f.OK(err)
	_, err = tables.Due(ctx, 2, sqlrepair.Span{Type: "t", State: dialect.Scheduled, From: time.UnixMicro(now)})
	f.OK(err)
	_, err = tables.Due(ctx, 2, sqlrepair.Span{Type: "t", State: dialect.Retry, From: time.UnixMicro(now)})
	f.OK(err)

	checking := tables.Checking(map[string]string{"a": "b"})
	for _, table := range []dialect.Table{dialect.ReadyTable, dialect.ParkedTable, dialect.DoneTable} {
		rows(checking.Lookup(ctx, table, dialect.Filter{IDs: [][16]byte{delayed.ID}}))
	}
	rows(checking.Ready(ctx, dialect.Filter{}, lane, 0, 9))
	rows(checking.Parked(ctx, dialect.Filter{}, 0, 9))
	rows(checking.Parked(ctx, dialect.Filter{}, 1, 9))
	rows(checking.Done(ctx, dialect.Filter{}, all, 9))
	f.subscribe(tables)
	return f.listing("repair", executed()[before:])
}

// readLog runs the statements of package donelog, and those that compare a consumer with the log.
func (f *Fixture) readLog(tables *sqlrepair.Tables, all dialect.Cursor, ids [][16]byte) {
	ctx := f.Context()
	f.OK(second(tables.Log(ctx, all, 9)))
	f.OK(second(tables.Log(ctx, dialect.Cursor{}, 9)))
	f.OK(second(tables.LogOf(ctx, ids)))
	f.OK(second(tables.LastBefore(ctx, all.Until)))
	f.OK(second(tables.EarliestAfter(ctx, 1)))
	f.OK(second(tables.Leases(ctx)))
	f.OK(second(tables.Sizes(ctx, dialect.DoneTable, ids)))
	f.OK(second(tables.Messages(ctx, dialect.DoneTable, ids)))
	f.OK(second(tables.Messages(ctx, dialect.ReadyTable, ids)))
	f.OK(second(tables.OldestRecord(ctx)))
	f.OK(second(tables.HasProgress(ctx)))
	f.OK(second(tables.Consumers(ctx, true)))
}

// readForEdit runs the shared statements of an edit.
func (f *Fixture) readForEdit(tables *sqlrepair.Tables, ids [][16]byte) {
	ctx := f.Context()
	_, err := tables.Sizes(ctx, dialect.ParkedTable, ids)
	f.OK(err)
	list, err := tables.Messages(ctx, dialect.ParkedTable, ids)
	f.OK(err)
	_, err = tables.Blockers(ctx, ids)
	f.OK(err)
	_, err = tables.ParkedAt(ctx, []int64{1, 2})
	f.OK(err)
	for _, table := range []dialect.Table{dialect.ReadyTable, dialect.ParkedTable, dialect.DoneTable} {
		_, err = tables.ComparePayloads(ctx, table, ids, nil)
		f.OK(err)
	}
	same := dialect.Edit{Old: &list[0], Headers: list[0].Headers, Payload: list[0].Payload}
	f.OK(tables.Edit(ctx, []dialect.Edit{same}, func(*sql.Tx) error { return nil }, nil))
}

// ProbeStatements is like [Fixture.MoveStatements] for the statements that try the roles' privileges.
func (f *Fixture) ProbeStatements(executed func() []string) string {
	f.Helper()
	box := f.bound()
	f.OK(box.Check(f.Context()))
	before := len(executed())
	f.OK(engine.Of(box).Require(f.Context(), f.DB, engine.Relay, engine.Operator, engine.Consumer))
	return f.listing("probe", executed()[before:])
}

// CallStatements is like [Fixture.MoveStatements] for the statements that call and drop the routines.
func (f *Fixture) CallStatements(executed func() []string) string {
	f.Helper()
	ctx := f.Context()
	_, warning := sqlroutine.Install(ctx, f.Resolved(), f.DB)
	f.Is("warning", warning, "")
	e, _ := sqlroutine.Of(f.Resolved())
	before := len(executed())
	tx, err := f.DB.BeginTx(ctx, nil)
	f.OK(err)
	defer func() { _ = tx.Rollback() }()
	x := sql.Null[string]{V: "x", Valid: true}
	_, err = e.Enqueue(ctx, tx, optional.RoutineCall{Topic: x, Key: x, Type: x, Bytes: true, Revision: 1, Revisions: true})
	f.OK(err)
	id, err := e.Enqueue(ctx, tx, optional.RoutineCall{Topic: x, Type: x, Headers: "{}", ContentType: "x", Delay: time.Hour, MaxPayload: 9})
	f.OK(err)
	_, err = e.Cancel(ctx, tx, id)
	f.OK(err)
	_, err = e.Record(ctx, tx, "x", id)
	f.OK(err)
	f.OK(tx.Commit())
	f.OK(sqlroutine.Drop(ctx, f.Resolved(), f.DB))
	return f.listing("call", slices.Sorted(slices.Values(executed()[before:]))) // the catalog has no order
}

// listing returns the distinct statements that name the fixture's schema, in the form of a golden file.
func (f *Fixture) listing(heading string, statements []string) string {
	rename := strings.NewReplacer(f.Tables.Schema, "shop", strings.ToUpper(f.Tables.Schema), "SHOP")
	var list []string
	for _, text := range statements {
		renamed := rename.Replace(text)
		section := "-- " + heading + " --\n" + strings.TrimSpace(renamed) + "\n"
		if renamed != text && !slices.Contains(list, section) {
			list = append(list, section)
		}
	}
	return strings.Join(list, "\n")
}
