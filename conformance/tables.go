package conformance

import (
	"context"
	"database/sql"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

// This file creates and drops a scenario's tables.

// migrating holds a mutex for each engine's name. Some servers run one migration at a time and let
// the others time out, so scenarios wait on this mutex instead.
var migrating sync.Map

// awaitTurn waits until no other scenario changes a schema on the outbox's engine.
func awaitTurn(box *outbox.Outbox) (done func()) {
	v, _ := migrating.LoadOrStore(box.Dialect().Name(), new(sync.Mutex))
	mu, _ := v.(*sync.Mutex)
	mu.Lock()
	return mu.Unlock
}

// migrateInTurn waits for other scenarios' migrations, and then creates the tables. It leaves out the
// routines, which few scenarios need and not every user may create.
func (t *trial) migrateInTurn(box *outbox.Outbox) (applied []int, err error) {
	defer awaitTurn(box)()
	if err := t.ctx.Err(); err != nil {
		return nil, err
	}
	// An interrupted migration would leave tables that nothing drops.
	return box.Store().Migrate(context.WithoutCancel(t.ctx), box.DB())
}

// migrate creates the tables of an outbox, which must not exist yet, and drops them after
// the scenario.
func (t *trial) migrate(box *outbox.Outbox) {
	in, err := box.Inspect(t.ctx)
	t.must(err, "inspect")
	if in.Version != 0 || slices.ContainsFunc(in.Problems, sqlstore.IsNotOurs) {
		t.fail("tables named %s exist already and are not the scenario's: nothing was touched", box.Tables().Prefix)
	}
	applied, err := t.migrateInTurn(box)
	if err != nil {
		t.onCleanup(func() { t.dropUnfinished(box) })
	}
	t.must(err, "migrate")
	if len(applied) != len(box.Schema()) {
		t.fail("migrate applied versions %v of %d: the tables are not the scenario's, nothing was touched", applied, len(box.Schema()))
	}
	t.onCleanup(func() {
		t.endWork()                 // an open transaction would block the drops
		box.DB().SetMaxOpenConns(0) // and so would a pool that is used up
		t.dropRoutines(box)
		t.drop(box, func(string) bool { return true })
		t.dropMove(box)
	})
}

// dropUnfinished drops the tables that a failed migration has created.
func (t *trial) dropUnfinished(box *outbox.Outbox) {
	retries := dropRetries
	for _, name := range tableNames(box) {
		_, err := sqlstore.QueryRow(context.WithoutCancel(t.ctx), box.DB(), []any{new(int)}, "SELECT COUNT(*) FROM "+name)
		if err == nil || t.mayPass(err) {
			t.dropTable(box.DB(), name, &retries)
		}
	}
}

// createTable finds the tables in the DDL, named as the engine quotes them.
var createTable = regexp.MustCompile(`(?m)^CREATE TABLE (?:IF NOT EXISTS )?(.+?) \($`)

// tableNames returns the names of the outbox's tables, as the engine quotes them.
func tableNames(box *outbox.Outbox) (names []string) {
	for _, step := range box.Schema() {
		for _, m := range createTable.FindAllStringSubmatch(step.SQL, -1) {
			names = append(names, m[1])
		}
	}
	return names
}

// metaTable returns the quoted name of the meta table, split into the text before "_meta", "_meta"
// itself, and the text after it.
func (t *trial) metaTable() (before, suffix, after string) {
	for _, name := range tableNames(t.box) {
		if i := strings.LastIndex(strings.ToLower(name), "_meta"); i >= 0 {
			j := i + len("_meta")
			return name[:i], name[i:j], name[j:]
		}
	}
	t.fail("the schema has no line of the form CREATE TABLE prefix_meta (")
	return "", "", ""
}

// drop drops the chosen tables that still exist. Names are quoted as the engine does.
func (t *trial) drop(box *outbox.Outbox, chosen func(name string) bool) {
	found, retries := 0, dropRetries
	for _, name := range tableNames(box) {
		if !chosen(name) {
			continue
		}
		found++
		t.mu.Lock()
		gone := t.dropped[name]
		t.mu.Unlock()
		if gone {
			continue
		}
		t.dropTable(box.DB(), name, &retries)
	}
	if found == 0 {
		t.error("the schema has no matching line of the form CREATE TABLE name (, so tables are left")
	}
}

// dropRetries is how often a clean-up retries, a second apart, while the server is busy or down.
const dropRetries = 30

// dropTable drops one table. Each retry decrements *retries.
func (t *trial) dropTable(db *sql.DB, name string, retries *int) {
	t.keepDropping("table "+name, retries, func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, "DROP TABLE "+name)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.dropped[name] = err == nil || classOf(t.target.Dialect, err) == dialect.Missing
		return err
	})
}

// dropRoutines drops the routines that the scenario has created.
func (t *trial) dropRoutines(box *outbox.Outbox) {
	t.keepDropping("the routines", new(dropRetries), func(ctx context.Context) error {
		defer awaitTurn(box)()
		return sqlroutine.Drop(ctx, engine.Of(box), box.DB())
	})
}

// keepDropping calls try, even after the deadline, and again while the server is busy or down.
func (t *trial) keepDropping(what string, retries *int, try func(context.Context) error) {
	ctx := context.WithoutCancel(t.ctx)
	err := try(ctx)
	for ; t.mayPass(err) && *retries > 0; *retries-- {
		time.Sleep(time.Second)
		err = try(ctx)
		if err != nil && classOf(t.target.Dialect, err) == dialect.Missing {
			return // an earlier try worked, but its answer was lost
		}
	}
	if err != nil {
		t.leave()
		t.error("drop %s: %v", what, err)
	}
}

// mayPass reports whether a later try may succeed. Some servers do not wait for a session that is still rolling back,
// and report a conflict at once.
func (t *trial) mayPass(err error) bool {
	return err != nil && (unserved(t.target.Dialect, err) || classOf(t.target.Dialect, err) == dialect.Conflict)
}

// leave records that the scenario may leave tables behind.
func (t *trial) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.left = true
}

// second creates another outbox next to the scenario's own, and drops it after the scenario.
func (t *trial) second() *outbox.Outbox {
	tables := t.tables
	tables.Prefix += "_b"
	box := t.boxOf(&tables, t.db, t.target.Dialect)
	t.migrate(box)
	return box
}
