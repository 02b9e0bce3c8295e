package routinetest

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// Suite holds what the tests of an engine's routines need to know about it.
type Suite struct {
	// New returns a fixture without tables.
	New func(t *testing.T) *storetest.Fixture
	As  storetest.As
	// Remedy is a part of the warning for a user that may not create routines.
	Remedy string
	// Denied, if set, is a part of the error for a caller that may not insert.
	Denied string
	// Public is set if every user may call a routine without a grant.
	Public bool
	// Revoke takes the rights on the ready and inbox tables from the user {user}. It is needed where they outlast a table.
	Revoke []string
	// Trigger, if set, enqueues the column note after each insert into the table orders.
	Trigger []string
	// OddNames is set if the server takes any character in a name.
	OddNames bool
}

const allRoutines = "[outbox_cancel outbox_enqueue outbox_enqueue_bytes outbox_inbox_record]"

// Run tests how the routines are created, repaired, granted and called. The conformance suite tests the messages that they write.
func (s Suite) Run(t *testing.T) {
	t.Helper()
	tests := map[string]func(*storetest.Fixture){
		"AtOnce": atOnce, "Overtaken": overtaken, "Missing": missing, "OtherLanes": otherLanes, "Versions": versions,
		"UsersOwn": s.usersOwn, "Roles": s.roles, "CallersRights": s.callersRights, "Cancel": s.cancel, "Deadline": deadline,
		"Upgrade": s.upgrade, "Mangled": mangled, "UsersColumns": s.usersColumns,
	}
	if s.Trigger != nil {
		tests["Trigger"] = s.trigger
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			f := s.New(t)
			f.Migrate()
			test(f)
		})
	}
	if !s.OddNames {
		return
	}
	for _, prefix := range []string{"\"`'; --$$?.\"日本語\\", "a.b{mark}{routine:x}\n/\nb"} {
		t.Run("OddNames", func(t *testing.T) {
			f := s.New(t)
			f.Tables.Prefix, f.Tables.Schema = prefix, f.Tables.Schema+prefix
			f.Bind()
			f.Migrate()
			Install(f)
			f.Is("created again", Install(f), "[]")
			f.OK(Call(f.Role(s.As, conformance.Producer), "k"))
			f.Is("messages", f.Count(`SELECT count(*) FROM {ready}`), 1)
			f.OK(record(f))
			f.Is("result of the routine that cancels", fmt.Sprint(cancel(f, uuid.NewString(), (*sql.Tx).Rollback)), "false <nil>")
		})
	}
}

// paused is a store whose Install calls pause after it has looked for the routines, and before it creates them.
type paused struct {
	dialect.Store
	pause func()
}

// Routines implements [optional.RoutineHost].
func (p paused) Routines() optional.Routines {
	e, _ := sqlroutine.Of(storetest.Resolve(p.Store))
	read := e.Read
	e.Read = func(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
		defer p.pause()
		return read(ctx, db, do)
	}
	return e
}

// atOnce lets several programs create the routines, after all have found them missing.
func atOnce(f *storetest.Fixture) {
	var all, looked sync.WaitGroup
	warnings := make([]string, 4)
	looked.Add(len(warnings))
	store := paused{f.Store, func() { looked.Done(); looked.Wait() }}
	for i := range warnings {
		all.Go(func() { _, warnings[i] = sqlroutine.Install(f.Context(), storetest.Resolve(store), f.DB) })
	}
	all.Wait()
	f.Is("warnings", strings.Join(warnings, ""), "")
	f.Is("created again", Install(f), "[]")
}

// overtaken checks that a program leaves the routines alone if another has created them since it looked.
func overtaken(f *storetest.Fixture) {
	store := paused{f.Store, func() { f.Is("created by the faster", Install(f), allRoutines) }}
	created, warning := sqlroutine.Install(f.Context(), storetest.Resolve(store), f.DB)
	f.Is("created and warning", fmt.Sprint(created.All(), warning), "[]")
}

func missing(f *storetest.Fixture) {
	Install(f)
	f.OK(Replace(f, "enqueue", "", ""))
	f.Is("warnings", sqlroutine.Warnings(f.Context(), f.Resolved(), f.DB), "[]")
	f.Is("created", Install(f), "[outbox_enqueue]")
	f.OK(Call(f, "k"))
	f.OK(sqlroutine.Drop(f.Context(), f.Resolved(), f.DB))
	f.Is("created after Drop", Install(f), allRoutines)
}

// dropTables leaves the routines in place.
func dropTables(f *storetest.Fixture) {
	for _, table := range slices.Concat(sqlstore.TableNames...) {
		f.Exec("DROP TABLE " + table)
	}
}

// otherLanes creates the tables again with more lanes.
func otherLanes(f *storetest.Fixture) {
	Install(f)
	dropTables(f)
	f.Tables.Lanes = 12
	f.Bind()
	f.Migrate()
	f.Says(sqlroutine.Warnings(f.Context(), f.Resolved(), f.DB), "number of lanes", "outbox migrate")
	f.Is("log", migrateWarning(f), "")
	f.Is("warnings", sqlroutine.Warnings(f.Context(), f.Resolved(), f.DB), "[]")
	f.OK(Call(f, "42"))
	f.Is("lane", f.Count(`SELECT lane FROM {ready}`), dialect.LaneOfKey(dialect.KeyHash("42"), 12))
}

// versions checks that routines with the mark of a newer version are left alone.
func versions(f *storetest.Fixture) {
	Install(f)
	f.OK(Replace(f, "enqueue", sqlroutine.Mark(f.Tables.Lanes), "outbox routine, version 99"))
	f.Is("created", Install(f), "[]")
}

// upgrade replaces older routines, which must keep their grants.
func (s Suite) upgrade(f *storetest.Fixture) {
	Outdate(f)
	producer, consumer := f.Role(s.As, conformance.Producer), f.Role(s.As, conformance.Consumer)
	f.Says(sqlroutine.Warnings(f.Context(), f.Resolved(), f.DB), "out of date")
	done, warning := sqlroutine.Install(f.Context(), f.Resolved(), f.DB)
	f.Is("written, created without grants, warning", []any{done.All(), done.Created, warning}, []any{allRoutines, "[]", ""})
	f.Is("replaced again", Install(f), "[]")
	f.OK(Call(producer, "k"))
	f.OK(record(consumer))
}

// mangled passes what drivers make of objects, long numbers and missing values. Different messages would share such an id.
func mangled(f *storetest.Fixture) {
	Install(f)
	bad := []string{"[object Object]", "[object Promise]", strings.Repeat("[object Object],", 15), "1.79e18", "1.79E18", "-1.79e+18", "1e+21", "1.23457e+006"}
	for digits := range 17 {
		bad = append(bad, "9."+strings.Repeat("1", digits+1)+"e18")
	}
	for _, text := range bad {
		f.Says(Call(f, text), "outbox: key looks like")
	}
	for _, text := range append(bad, "undefined", "null", "None", "NaN") {
		f.Says(recordID(f, text), "outbox: message_id looks like")
	}
	for _, text := range []string{"1790000000000000001", "1e5", "1234e56", "1.5", "v1.2e3", "1.2e", "12.34e56", "2024-01-01.1e5", "+4930123", "3e+012x", "[object]", "nullable", "NULL"} {
		f.OK(Call(f, text))
		f.OK(recordID(f, text))
	}
}

// usersOwn checks that a routine without the mark is not replaced, dropped or granted.
func (s Suite) usersOwn(f *storetest.Fixture) {
	mark := sqlroutine.Mark(f.Tables.Lanes)
	f.OK(Replace(f, "inbox_record", mark, "mine"))
	f.Says(migrateWarning(f), "outbox_inbox_record", "a routine of yours")
	f.OK(sqlroutine.Drop(f.Context(), f.Resolved(), f.DB))
	f.OK(record(f))
	f.Is("the consumer may call it", record(f.Role(s.As, conformance.Consumer)) == nil, s.Public)
	f.OK(Replace(f, "inbox_record", "", "")) // the fixture would not drop it
}

// roles applies the grants before and after the routines exist.
func (s Suite) roles(f *storetest.Fixture) {
	producer := f.Role(s.As, conformance.Producer)
	f.Says(migrateWarning(producer), "were not created or updated", s.Remedy, "outbox schema --routines")
	Install(f)
	f.Is("the producer may call without the grant", Call(producer, "k") == nil, s.Public)

	producer, consumer := f.Role(s.As, conformance.Producer), f.Role(s.As, conformance.Consumer)
	f.OK(Call(producer, "k"))
	f.OK(record(consumer))
	f.Is("the producer's log", migrateWarning(producer), "")
	f.Is("created by the consumer", Install(consumer), "[]")
	f.Is("the consumer may enqueue", Call(consumer, "k") == nil, false)
	f.Is("the producer may record", record(producer) == nil, false)
}

// callersRights makes the tables again, which ends the grants on them but not those on the routines.
func (s Suite) callersRights(f *storetest.Fixture) {
	Install(f)
	user := f.Role(s.As, conformance.Producer, conformance.Consumer)
	f.OK(Call(user, "k"))
	f.OK(record(user))
	dropTables(f)
	f.Migrate()
	for _, statement := range s.Revoke {
		var name string
		f.OK(user.DB.QueryRowContext(f.Context(), "SELECT CURRENT_USER").Scan(&name))
		name, _, _ = strings.Cut(name, "@")
		f.Exec(strings.Replace(statement, "{user}", name, 1))
	}
	f.OK(Call(f, "k"))
	err := Call(user, "k")
	f.Is("the user may enqueue", err == nil, false)
	f.Says(err, s.Denied)
	f.Is("messages", f.Count(`SELECT count(*) FROM {ready}`), 1)
	f.Is("the user may record", record(user) == nil, false)
}

func (s Suite) trigger(f *storetest.Fixture) {
	Install(f)
	f.Exec(`CREATE TABLE {schema}.orders (id integer PRIMARY KEY, note text)`)
	for _, statement := range s.Trigger {
		f.Exec(statement)
	}
	f.OK(f.Lock(`INSERT INTO {schema}.orders VALUES (7, 'undone')`).Rollback())
	f.Exec(`INSERT INTO {schema}.orders VALUES (42, {arg})`, `C:\new`)
	hash := dialect.KeyHash("42")
	rows := f.Ready(dialect.LaneOfKey(hash, f.Tables.Lanes), 0, dialect.Limit{Rows: 9})
	f.Is("messages", f.Count(`SELECT count(*) FROM {ready}`), 1)
	f.Is("hash and payload", fmt.Sprint(rows[0].KeyHash.V, string(rows[0].Payload)), fmt.Sprint(hash, `{"note": "C:\\new"}`))
}

// usersColumns checks that no column of a user takes the place of a parameter or a variable.
func (s Suite) usersColumns(f *storetest.Fixture) {
	f.AddUsersColumns()
	s.cancel(f)
	f.OK(record(f))
	f.Clear()
	for range 2 {
		_, err := enqueue(f, optional.RoutineCall{Key: sql.Null[string]{V: "k", Valid: true}, Revisions: true})
		f.OK(err)
	}
	f.Is("revisions", f.List(`SELECT topic, revision FROM {ready} ORDER BY seq`), "[k 1 k 2]")
}
