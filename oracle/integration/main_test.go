// These tests run the engine on the stand-in and on every available Oracle. Each outbox gets its own
// schema, so the server's user must be able to create users, as SYSTEM is.
package integration_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// fixture adds this engine's helpers to the shared fixture.
type fixture struct {
	storetest.Fixture
}

// onEach runs test on every server with a new outbox.
func onEach(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Helper()
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Migrate()
		test(t, f)
	})
}

const lanes = storetest.Lanes

// unmade returns a fixture without a schema.
func unmade(tb testing.TB, dsn string) *fixture {
	tb.Helper()
	f := &fixture{storetest.New(tb, engine, dsn)}
	f.Plain = f.open(dsn)
	return f
}

// unmigrated returns a fixture without tables.
func unmigrated(tb testing.TB, dsn string) *fixture {
	tb.Helper()
	f := unmade(tb, dsn)
	f.make()
	return f
}

// make creates the schema and drops it when the test ends.
func (f *fixture) make() {
	f.Helper()
	user := quote(f.Tables.Schema)
	f.OK(makeUser(f.Context(), f.Plain, user, "p"+storetest.Random()))
	f.Cleanup(func() {
		if err := dropUser(context.Background(), f.Plain, user); err != nil {
			f.Error(err)
		}
	})
}

// makeUser creates a user that can create an outbox in its own schema.
func makeUser(ctx context.Context, db *sql.DB, user, password string) error {
	for _, text := range []string{
		`CREATE USER ` + user + ` IDENTIFIED BY ` + password,
		`GRANT CREATE SESSION, CREATE TABLE, CREATE SEQUENCE, CREATE PROCEDURE, UNLIMITED TABLESPACE TO ` + user,
	} {
		if _, err := db.ExecContext(ctx, text); err != nil {
			return fmt.Errorf("%s: %w", strings.Fields(text)[0], err)
		}
	}
	return nil
}

// dropUser drops a user, whose sessions may take a moment to end (ORA-01940).
func dropUser(ctx context.Context, db *sql.DB, user string) (err error) {
	for range 300 {
		if _, err = db.ExecContext(ctx, `DROP USER `+user+` CASCADE`); err == nil || !strings.Contains(err.Error(), "01940") {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
	return err
}

// as returns the fixture as a new user with its own schema.
func (f *fixture) as(user string) *fixture {
	f.Helper()
	password := "p" + storetest.Random()
	f.OK(makeUser(f.Context(), f.Plain, quote(user), password))
	f.Cleanup(func() {
		if err := dropUser(context.Background(), f.Plain, quote(user)); err != nil {
			f.Error(err)
		}
	})
	g := *f
	g.DSN = withUser(f.DSN, user, password)
	g.DB, g.Plain = g.open(g.DSN), g.open(g.DSN)
	return &g
}

var plainName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_$#]*$`)

func quote(name string) string {
	if plainName.MatchString(name) {
		name = strings.ToUpper(name)
	}
	return `"` + name + `"`
}

// open opens a pool that is closed with the test.
func (f *fixture) open(dsn string, settings ...string) *sql.DB {
	f.Helper()
	db, err := open(dsn, settings...)
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = db.Close() })
	return db
}

// in returns a copy of the fixture for a subtest.
func (f *fixture) in(t *testing.T) *fixture {
	g := *f
	g.TB = t
	return &g
}

var textColumn = regexp.MustCompile(`\{text ([a-z_.]+)\}`)

// rewrite numbers the binds of a statement, and casts each {text column} to text.
func rewrite(text string) string {
	text = textColumn.ReplaceAllString(text, `UTL_RAW.CAST_TO_VARCHAR2($1)`)
	for i := 1; strings.Contains(text, "?"); i++ {
		text = strings.Replace(text, "?", ":"+strconv.Itoa(i), 1)
	}
	return text
}

// withUser returns the DSN for another user.
func withUser(dsn, user, password string) string {
	return dsns.WithUser(dsn, strings.ToUpper(user), password)
}

var with = dsns.With

// blocked waits until n sessions of the server wait for a lock.
func (f *fixture) blocked(n int64) {
	f.Helper()
	f.Await(fmt.Sprintf("%d sessions waiting", n), func() bool {
		return f.Count(`SELECT COUNT(*) FROM v$session WHERE blocking_session IS NOT NULL AND username = USER`) == n
	})
}

var comment = regexp.MustCompile(`(?m)^ *--.*\n`)

// step returns the statements of one step of the schema, without comments.
func (f *fixture) step(version int) []string {
	return sqlstore.Statements(comment.ReplaceAllString(f.Store.Steps()[version-1].SQL, ""), strings.TrimSpace)
}

// failures fails each row. Every second row, starting with the first, is dead.
func failures(refs []dialect.Ref) (list []dialect.Failure) {
	for i, r := range refs {
		list = append(list, dialect.Failure{Ref: r, Attempts: 1, Dead: i%2 == 0, Blocking: true, Reason: "no"})
	}
	return list
}

func TestMain(m *testing.M) {
	status := enginetest.Main(m, engine)
	if started.server != nil {
		if err := started.server.Close(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, "close the stand-in:", err)
			status = 1
		}
	}
	os.Exit(status)
}

// onEachServer runs test on every server.
func onEachServer(t *testing.T, test func(t *testing.T, server *containers.Server)) {
	t.Helper()
	t.Run("oracle", func(t *testing.T) { enginetest.EachServer(t, "oracle", test) })
	t.Run("standin", func(t *testing.T) {
		level.Long(t, "runs on the stand-in, which rewrites each statement")
		test(t, &containers.Server{Engine: "oracle-standin", DSN: standIn(t).DSN()})
	})
}
