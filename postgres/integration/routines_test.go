package integration_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestRoutines(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		routinetest.Suite{
			New: func(t *testing.T) *storetest.Fixture { return &unmigrated(t, server.DSN).Fixture },
			As:  as(t, server),
			Trigger: []string{
				`CREATE FUNCTION {schema}.placed() RETURNS trigger LANGUAGE plpgsql AS $$
				BEGIN PERFORM {schema}.outbox_enqueue('orders', NEW.id::text, 'placed', to_jsonb(NEW) - 'id'); RETURN NULL; END $$`,
				`CREATE TRIGGER placed AFTER INSERT ON {schema}.orders FOR EACH ROW EXECUTE FUNCTION {schema}.placed()`,
			},
			Public: true, OddNames: true,
			Remedy: "CREATE on the schema", Denied: "denied",
		}.Run(t)
	})
}

// TestRoutinesLeaveOverloads gives the user's own function our name, but other arguments.
func TestRoutinesLeaveOverloads(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE FUNCTION {schema}.outbox_enqueue(a text, b text, c text, d text) RETURNS int LANGUAGE sql AS 'SELECT 1'`)
		_, warning := sqlroutine.Install(t.Context(), f.Resolved(), f.DB)
		f.Says(warning, "outbox_enqueue", "a routine of yours")
		f.OK(sqlroutine.Drop(t.Context(), f.Resolved(), f.DB))
		f.Exec(`SELECT {schema}.outbox_enqueue('a', 'b', 'c', 'd') + 1`)
	})
}

// TestRoutinesKeepTheirSchema calls the routines of one outbox from a session whose search path leads to another.
func TestRoutinesKeepTheirSchema(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		other := unmigrated(t, f.DSN)
		other.Migrate()
		routinetest.Install(&other.Fixture)
		routinetest.Install(&f.Fixture)
		caller := f.Fixture
		caller.DB = f.Open(with(f.DSN, "search_path", other.Tables.Schema))
		f.OK(routinetest.Call(&caller, "k"))

		// A copy takes the old name, as when a tenant is cloned.
		old := f.Tables.Schema
		f.Tables.Schema += "_renamed"
		f.Script("ALTER SCHEMA "+old+" RENAME TO "+f.Tables.Schema, "ALTER SCHEMA "+other.Tables.Schema+" RENAME TO "+old)
		defer f.Script("DROP SCHEMA " + old + " CASCADE")
		f.Bind()
		routinetest.Install(&caller) // it still has the old name
		fresh := f.Open(f.DSN)
		for _, call := range []string{"enqueue('t', 'k', 't', '')", "enqueue_bytes('t', 'k', 't', ''::bytea)", "enqueue('t', 'k', 't', '{}'::jsonb)", "cancel(NULL)", "inbox_record('c', '1')"} {
			_, err := fresh.ExecContext(t.Context(), f.SQL("SELECT {schema}.outbox_"+call))
			f.Says(err, "a schema of another name", "outbox migrate")
		}
		f.Says(sqlroutine.Warnings(t.Context(), f.Resolved(), f.DB), "another schema")
		f.Is("routines replaced", len(routinetest.Install(&f.Fixture)), 4)
		f.OK(routinetest.Call(&f.Fixture, "k"))
		f.Is("messages", f.Count(`SELECT count(*) FROM {ready}`), 2)
	})
}

// TestRoutinesBehindWrapper calls the routines from functions of another schema, with the same arguments and names.
func TestRoutinesBehindWrapper(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		api := unmigrated(t, f.DSN)
		api.Exec(`CREATE SCHEMA {schema}`)
		for _, name := range []string{"emit", "outbox_enqueue"} {
			api.Exec(`CREATE FUNCTION {schema}.` + name + `(a text, b text, c text, d jsonb, e uuid = NULL, f jsonb = NULL, g text = NULL, h interval = NULL, i bigint = NULL)
				RETURNS uuid LANGUAGE plpgsql SECURITY DEFINER SET search_path = '' AS $$
				BEGIN RETURN ` + f.Tables.Schema + `.outbox_enqueue(a, b, c, d, e, f, g, h, i); END $$`)
			api.Exec(`SELECT {schema}.` + name + `('t', 'k', 't', '{}')`)
		}
		f.Is("messages", f.Count(`SELECT count(*) FROM {ready}`), 2)
	})
}

// TestDeferredTriggerKeepsLastval checks the advice in docs/reference/engines/postgresql.md.
func TestDeferredTriggerKeepsLastval(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		f.Exec(`CREATE TABLE {schema}.orders (id int GENERATED ALWAYS AS IDENTITY (START 42));
			CREATE FUNCTION {schema}.placed() RETURNS trigger LANGUAGE plpgsql AS $$
			BEGIN PERFORM {schema}.outbox_enqueue('orders', NEW.id::text, 'placed', to_jsonb(NEW)); RETURN NULL; END $$;
			CREATE CONSTRAINT TRIGGER placed AFTER INSERT ON {schema}.orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION {schema}.placed()`)
		tx := f.Lock(`INSERT INTO {schema}.orders DEFAULT VALUES`)
		var last int
		f.OK(tx.QueryRowContext(f.Context(), `SELECT lastval()`).Scan(&last))
		f.OK(tx.Commit())
		f.Is("lastval and keys", []any{last, f.List(`SELECT key FROM {ready}`)}, "[42 [42]]")
	})
}

// TestRoutinesScript runs the script with psql, in a session that would create functions in another schema.
func TestRoutinesScript(t *testing.T) {
	if _, err := exec.LookPath("psql"); err != nil {
		need.Missing(t, "dump-tools", "psql is not installed")
	}
	onEach(t, func(t *testing.T, f *fixture) {
		e, _ := sqlroutine.Of(storetest.Resolve(storetest.Bound(t, engine.Dialect, dialect.Tables{Prefix: f.Tables.Prefix, Lanes: f.Tables.Lanes})))
		path := "public, " + f.Tables.Schema
		out, err := client(t.Context(), f.DSN, []byte("SET search_path = "+path+";\n"+sqlroutine.Script(e, "")+`\echo end`+"\nSHOW search_path;"),
			"psql", "--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set=ON_ERROR_STOP=1")
		f.OK(err)
		f.Says(string(out), "end\n"+path+"\n")
		f.Is("routines left to create", routinetest.Install(&f.Fixture), "[]")
		f.OK(routinetest.Call(&f.Fixture, "k"))

		// By default, psql goes on after an error.
		f.OK(sqlroutine.Drop(t.Context(), f.Resolved(), f.DB))
		e, _ = sqlroutine.Of(storetest.Resolve(storetest.Bound(t, engine.Dialect, dialect.Tables{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: 32})))
		_, err = client(t.Context(), f.DSN, []byte(sqlroutine.Script(e, "")+"\\set ON_ERROR_STOP 1\nSELECT 1 / 0;"), "psql", "--no-psqlrc")
		f.Says(err, "does not have 32 lanes")
		f.Is("functions", f.Count(`SELECT count(*) FROM pg_proc WHERE pronamespace = $1::text::regnamespace`, f.Tables.Schema), 0)
	})
}

// TestRoutinesAreGranted checks the grants on a server that does not let everyone call new functions. They, and
// what depends on a routine, outlast an upgrade.
func TestRoutinesAreGranted(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		routinetest.Outdate(&f.Fixture)
		f.Exec(`REVOKE ALL ON ALL FUNCTIONS IN SCHEMA {schema} FROM PUBLIC`)
		f.Role(as(t, &containers.Server{DSN: f.DSN}), conformance.Producer)
		f.Exec(`CREATE VIEW {schema}.mine AS SELECT {schema}.outbox_cancel(NULL)`)
		f.Is("routines replaced", len(routinetest.Install(&f.Fixture)), 4)
		f.Is("who may call", f.List(`SELECT DISTINCT p.proname, r.rolname FROM pg_proc AS p LEFT JOIN pg_roles AS r
			ON r.rolname IN ('outbox_producer', 'outbox_relay', 'outbox_operator', 'outbox_consumer') AND has_function_privilege(r.oid, p.oid, 'EXECUTE')
			WHERE p.pronamespace = $1::text::regnamespace ORDER BY 1`, f.Tables.Schema),
			"[outbox_cancel outbox_producer outbox_enqueue outbox_producer outbox_enqueue_bytes outbox_producer outbox_inbox_record outbox_consumer]")
	})
}

// TestRoutinePayloads passes payloads as drivers do. The server would read the backslashes of an untyped string as bytea's escapes.
func TestRoutinePayloads(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		const path = `{"path": "C:\\new \"x\""}`
		for _, c := range []struct{ name, payload, want, refusal string }{
			{"enqueue", `'` + path + `'`, path, ""},
			{"enqueue", `'` + path + `'::varchar`, path, ""},
			{"enqueue", `'` + path + `'::json`, path, ""},
			{"enqueue", `'` + path + `'::jsonb`, path, ""},
			{"enqueue", `'\x7b7d'::bytea`, "{}", ""},
			{"enqueue", `'{"a,":"}"}'`, `{"a,":"}"}`, ""},
			{"enqueue", `'{"{a}":1}'`, `{"{a}":1}`, ""},
			{"enqueue", `'{"1","2"}', content_type => 'text/plain'`, `{"1","2"}`, ""},
			{"enqueue", `'{"1","2"}'`, "", "payload is an array literal"},
			{"enqueue", `'{a,b}'`, "", "payload is an array literal"},
			{"enqueue", `'', delay => '300 years'`, "", "delay is 300 years"},
			{"enqueue", `'{"a\"b"}'`, "", "payload is an array literal"},
			{"enqueue", `'{"{\"a\":' || repeat('1', 200) || '}"}'`, "", "payload is an array literal"},
			{"enqueue", `'{"' || repeat('a', 200) || '","b"}'`, "", "payload is an array literal"},
			{"enqueue", `'{' || repeat('1', 200) || ',2}'`, "", "payload is an array literal"},
			{"enqueue", `'{"' || repeat('a', 200) || '":1}'`, `{"` + strings.Repeat("a", 200) + `":1}`, ""},
			{"enqueue_bytes", `'` + path + `'`, "", "payload is not of type bytea"},
		} {
			_, err := f.DB.ExecContext(f.Context(), f.SQL(`SELECT {schema}.outbox_`+c.name)+`('t', 'k', 't', `+c.payload+`)`)
			if c.refusal != "" {
				f.Says(err, c.refusal)
				continue
			}
			f.OK(err)
			f.Is(c.payload, f.List(`DELETE FROM {ready} RETURNING convert_from(payload, 'UTF8')`), []string{c.want})
		}
	})
}

func TestRoutineIDsDifferAfterSetseed(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		f.Exec(`SELECT setseed(0), {schema}.outbox_enqueue('t', NULL, 't', '') FROM generate_series(1, 500)`)
		f.Is("distinct random parts", f.Count(`SELECT count(DISTINCT right(id::text, 12)) FROM {ready}`), 500)
	})
}
