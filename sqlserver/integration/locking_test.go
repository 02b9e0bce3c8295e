package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestNewDatabase runs on a stand-in whose snapshot settings are OFF. A read that waits fails with a lock timeout.
func TestNewDatabase(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	for name, test := range map[string]func(*fixture){
		"StandIn":          (*fixture).meetWrites,
		"OpenProducer":     (*fixture).readBesideProducer,
		"CommitDuringRead": (*fixture).commitDuringRead,
		"LockedRow":        (*fixture).readBesideLockedRow,
		"Keyless":          (*fixture).readBesideKeyless,
		"Parked":           (*fixture).lookAtParked,
		"BusyLane":         (*fixture).lookBesideBusyLane,
		"UndoneDelete":     (*fixture).readBesideDelete,
		"Log":              func(f *fixture) { f.RefusesLog("SET READ_COMMITTED_SNAPSHOT ON") },
		"Surface":          func(f *fixture) { storetest.SurfaceSkipsOpenProducer(&f.Fixture) },
	} {
		t.Run(name, func(t *testing.T) {
			f := unmigrated(t, standInWith(t, "OFF"))
			f.Migrate()
			test(f)
		})
	}
}

// TestMutantsNewDatabase changes the statements that only a database without snapshots gets.
func TestMutantsNewDatabase(t *testing.T) {
	storetest.NeedMutants(t)
	d := standInWith(t, "OFF")
	on := func(test func(*fixture)) func(*storetest.Fixture) {
		return func(f *storetest.Fixture) { test(&fixture{*f, d}) }
	}
	type own = map[string]func(*storetest.Fixture)
	reads := own{"LockedRow": on((*fixture).readBesideLockedRow), "Keyless": on((*fixture).readBesideKeyless)}
	looks := own{"OpenProducer": on((*fixture).readBesideProducer), "Parked": on((*fixture).lookAtParked), "BusyLane": on((*fixture).lookBesideBusyLane)}
	storetest.MutateGroups(t, &unmigrated(t, d).Fixture, "testdata/mutants_locking.txt",
		storetest.Group{Statements: "chooseUnlocked", Tests: "ReadyPaths ReadyReach", Own: reads},
		storetest.Group{Statements: "present", Own: reads},
		storetest.Group{Statements: "pendingUnlocked lockIdleLanes", Tests: "Pending", Own: looks},
	)
}

func TestNewDatabaseReport(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standInWith(t, "OFF"))
	before := f.Count(`SELECT COUNT(*) FROM sys.tables`)
	report, err := conformance.Check(t.Context(), target(t, f.database), conformance.Options{
		Match: regexp.MustCompile("LateCommitIsDelivered|OldSnapshotOpen"),
	})
	f.OK(err)
	var text strings.Builder
	f.OK(report.WriteMarkdown(&text))
	f.Says(text.String(), "LateCommitIsDelivered | passed", "OldSnapshotOpen | skipped", "snapshot isolation is not allowed",
		"ALTER DATABASE CURRENT SET READ_COMMITTED_SNAPSHOT ON")
	f.Is("tables", f.Count(`SELECT COUNT(*) FROM sys.tables`), before)

	f = unmigrated(t, standIn(t))
	found, err := f.Store.Inspect(t.Context(), f.DB)
	f.OK(err)
	f.Is("warnings with snapshots", found.Warnings, "[]")
}

// keyed returns a message of lane 1 for each topic. Topics with the same first letter share a key.
func keyed(topics ...string) (list []dialect.Message) {
	for _, topic := range topics {
		list = append(list, storetest.Message(topic, storetest.Key(int(topic[0]-'a'))))
	}
	return list
}

// produce inserts messages and leaves the transaction open.
func (f *fixture) produce(topics ...string) *sql.Tx {
	f.Helper()
	tx := f.Begin()
	f.OK(f.Store.Insert(f.Context(), tx, keyed(topics...)))
	return tx
}

// read returns the topics of lane 1's first ready rows.
func (f *fixture) read(n int) []string {
	f.Helper()
	rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: n})
	f.OK(err)
	return storetest.Topics(rows)
}

func (f *fixture) hasWork() bool {
	f.Helper()
	work, _, err := f.Store.Pending(f.Context(), f.DB, "me")
	f.OK(err)
	return work
}

// waitsFor checks that call waits for a lock until end is called.
func (f *fixture) waitsFor(end func() error, call func(context.Context) error) {
	f.Helper()
	done := make(chan error, 1)
	go func() { done <- call(f.Context()) }()
	f.blocked(1)
	f.OK(end())
	f.OK(<-done)
}

// meetWrites checks the stand-in itself.
func (f *fixture) meetWrites() {
	f.Insert(keyed("a1", "a2")...)
	tx := f.produce("b1", "b2")
	f.ExecIn(tx, `DELETE FROM {ready} WHERE seq = 1`)
	f.Is("unlocked rows", f.Count(`SELECT COUNT(*) FROM {ready} WITH (READPAST, READCOMMITTEDLOCK)`), 1)
	f.Is("dirty rows", f.Count(`SELECT COUNT(*) FROM {ready} WITH (READUNCOMMITTED)`), 3)
	f.Is("rows of another range", f.Count(`SELECT COUNT(*) FROM {ready} WHERE lane = 1 AND seq = 2`), 1)
	var n int
	f.waitsFor(tx.Commit, func(ctx context.Context) error {
		return f.DB.QueryRowContext(ctx, f.SQL(`SELECT COUNT(*) FROM {ready} a WHERE a.lane = 1 AND a.seq > 2`)).Scan(&n)
	})
	f.Is("rows after the wait", n, 2)

	tx, err := f.Open(f.DSN).BeginTx(f.Context(), &sql.TxOptions{Isolation: sql.LevelSnapshot})
	f.OK(err)
	defer tx.Rollback()
	_, err = tx.ExecContext(f.Context(), f.SQL(`SELECT COUNT(*) FROM {ready}`))
	refusal, _ := errors.AsType[mssql.Error](err)
	f.Is("error at SNAPSHOT", refusal.Number, 3952)
}

func (f *fixture) readBesideProducer() {
	f.Bind() // a new store does not know the setting
	tx := f.produce("a1")
	f.Is("work", f.hasWork(), false)
	f.Insert(keyed("b1", "b2")...)
	f.Is("work", f.hasWork(), true)
	f.Is("read", f.read(9), "[b1 b2]")
	f.OK(tx.Commit())
	f.Is("read after the commit", f.read(9), "[a1 b1 b2]")
}

// commitDuringRead commits a row after the scan has skipped it and found its successor.
func (f *fixture) commitDuringRead() {
	tx := f.produce("a1")
	f.Insert(keyed("a2", "b1")...)
	stop := f.standIn.Watch(func(text string) {
		if strings.Contains(text, "READPAST") {
			_ = tx.Commit() // the last read shows a failure
		}
	})
	defer stop()
	f.Is("read", f.read(9), "[b1]")
	f.Is("next read", f.read(9), "[a1 a2 b1]")
}

// readBesideLockedRow checks that a locked row holds back the newer rows of its key, and no others.
func (f *fixture) readBesideLockedRow() {
	f.Insert(keyed("a1", "a2", "a3", "b1", "b2", "b3", "c1")...)
	a1, b2 := f.Ref("a1").Place, f.Ref("b2").Place
	tx := f.Begin()
	f.ExecIn(tx, `UPDATE {ready} SET replay = 0 WHERE seq IN (@p1, @p2)`, a1, b2)
	f.Is("read", f.read(9), "[b1 c1]")
	f.Is("short read", f.read(1), "[b1]")
	rest, err := f.Store.Ready(f.Context(), f.DB, 1, a1, dialect.Limit{Rows: 9})
	f.OK(err)
	f.Is("read after the locked row", storetest.Topics(rest), "[a2 a3 b1 c1]")
	f.OK(tx.Rollback())
	f.Is("read without locks", f.read(9), "[a1 a2 a3 b1 b2 b3 c1]")
}

// readBesideKeyless checks that messages without a key do not wait for each other.
func (f *fixture) readBesideKeyless() {
	f.OK(f.Store.Insert(f.Context(), f.Begin(), []dialect.Message{storetest.Message("open", "")}))
	f.Insert(storetest.Message("committed", ""))
	ctx, cancel := context.WithCancel(f.Context())
	defer cancel()
	var reads atomic.Int32
	stop := f.standIn.Watch(func(text string) {
		if strings.Contains(text, "READPAST") && reads.Add(1) > 3 {
			cancel() // the store would search for ever
		}
	})
	defer stop()
	rows, err := f.Store.Ready(ctx, f.DB, 1, 0, dialect.Limit{Rows: 9})
	f.Is("read and error", fmt.Sprint(storetest.Topics(rows), err), "[committed] <nil>")
}

// lookAtParked checks what Pending makes of scheduled and dead messages, and of another owner's lease.
func (f *fixture) lookAtParked() {
	later := storetest.Message("later", "")
	later.Delay = time.Hour
	f.Insert(later, storetest.Message("dead", ""))
	f.Park(f.Claim(1, "other"), true, "dead")
	f.Is("work, held and error", fmt.Sprint(f.Store.Pending(f.Context(), f.DB, "me")), "false true <nil>")
	f.Exec(`UPDATE {parked} SET available_at = {past} WHERE state = 'scheduled'`)
	f.Is("work once it is due", f.hasWork(), true)
}

// lookBesideBusyLane checks that a locked lane counts as work, since its settle may leave some behind.
func (f *fixture) lookBesideBusyLane() {
	tx := f.Lock(`SELECT lane FROM {lane} WITH (UPDLOCK) WHERE lane = 1`)
	f.Is("work", f.hasWork(), true)
	f.OK(tx.Rollback())
	f.Is("work without the lock", f.hasWork(), false)
}

// readBesideDelete deletes as a discard does, and rolls back.
func (f *fixture) readBesideDelete() {
	f.Insert(keyed("a1")...)
	tx := f.Begin()
	f.ExecIn(tx, `SELECT lane FROM {lane} WITH (UPDLOCK) WHERE lane = 1`)
	f.ExecIn(tx, `DELETE FROM {ready}`)
	f.Is("work", f.hasWork(), true)
	f.Insert(keyed("a2")...)
	var rows []dialect.Row
	f.waitsFor(tx.Rollback, func(ctx context.Context) (err error) {
		rows, err = f.Store.Ready(ctx, f.DB, 1, 0, dialect.Limit{Rows: 9})
		return err
	})
	f.Is("read", storetest.Topics(rows), "[a1 a2]")
}
