package integration_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// behindAPI runs test on a schema without tables that grants each new object to the roles of a public API.
func behindAPI(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Helper()
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for _, role := range []string{"anon", "authenticated"} { // roles belong to the whole server, so they stay
			if err := run(t.Context(), server.DSN, "CREATE ROLE "+role); err != nil && !hasCode(err, "42710") {
				t.Fatal(err)
			}
		}
		f := unmigrated(t, server.DSN)
		f.Exec(`CREATE SCHEMA {schema}; GRANT USAGE ON SCHEMA {schema} TO anon, authenticated`)
		for _, kind := range []string{"TABLES", "SEQUENCES", "FUNCTIONS"} {
			f.Exec(`ALTER DEFAULT PRIVILEGES IN SCHEMA {schema} GRANT ALL ON ` + kind + ` TO anon, authenticated`)
		}
		test(t, f)
	})
}

// rightsOf lists a role's privileges on the relations of the fixture's schema.
func (f *fixture) rightsOf(role string) []string {
	f.Helper()
	return f.List(`SELECT c.relname, string_agg(a.privilege_type, ',' ORDER BY a.privilege_type) FROM pg_class AS c, aclexplode(c.relacl) AS a
		WHERE c.relnamespace = $1::text::regnamespace AND a.grantee = $2::text::regrole GROUP BY 1 ORDER BY 1`, quote(f.Tables.Schema), role)
}

// expose gives the existing tables the rights that they would have had from default privileges.
func (f *fixture) expose() {
	f.Exec(`GRANT ALL ON ALL TABLES IN SCHEMA {schema} TO anon, authenticated; GRANT ALL ON ALL SEQUENCES IN SCHEMA {schema} TO anon, authenticated`)
}

func (f *fixture) partitionByDay() {
	f.Helper()
	kept, err := f.partition().KeepPartitions(f.Context(), f.DB, time.Hour)
	f.OK(err)
	f.Is("has days", kept.Made > 0, true)
}

func TestNewTablesArePrivate(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	for name, create := range map[string]func(*fixture){
		"Migrate": func(f *fixture) { f.Migrate() },
		"OddName": func(f *fixture) {
			f.Tables.Prefix = `o'$do$\{done}`
			f.Bind()
			f.Migrate()
			f.partitionByDay()
			f.OK(f.Store.(dialect.Mover).Move(f.DB).Claim(f.Context()))
		},
		"Printed": func(f *fixture) {
			for _, step := range f.Store.Steps() {
				f.Script(step.SQL)
			}
			f.Script(f.Store.(dialect.Partitioner).PartitionSQL())
		},
	} {
		t.Run(name, func(t *testing.T) {
			behindAPI(t, func(_ *testing.T, f *fixture) {
				f.Exec(`CREATE TABLE {schema}.orders (id int)`)
				want := f.rightsOf("anon")
				f.Says(want, "orders DELETE")
				create(f)
				f.Is("rights of anon", f.rightsOf("anon"), want)
				f.Is("rights of authenticated", f.rightsOf("authenticated"), want)
				f.Is("warnings", f.Findings(true), "[]")
			})
		})
	}
}

func TestOldTablesKeepWhatATriggerNeeds(t *testing.T) {
	behindAPI(t, func(t *testing.T, f *fixture) {
		box := f.Box(f.DB)
		_, err := box.Migrate(t.Context())
		f.OK(err)
		f.partitionByDay()
		f.expose()
		f.Exec(`REVOKE SELECT ON {done} FROM anon; GRANT SELECT (payload) ON {done} TO anon`)
		f.Says(box.Check(t.Context()), outbox.ErrNotReady.Error(), "role anon", "outbox_done,", "outbox_done_rest", "outbox migrate", "REVOKE")
		f.Says(f.Inspect().Warnings, "role authenticated")

		relay, _ := f.as("relay")
		relay.Migrate() // it may not revoke
		f.Says(relay.Inspect().Problems, "role anon")

		f.Migrate()
		f.OK(box.Check(t.Context()))
		warnings := f.Findings(true)
		f.Is("warnings", len(warnings), 2)
		for _, role := range []string{"anon", "authenticated"} {
			f.Says(warnings, "role "+role, "can forge", "SECURITY DEFINER", "outbox_revision FROM "+role)
			f.Is("rights of "+role, strings.Join(f.rightsOf(role), "; "), "outbox INSERT; outbox_meta SELECT; outbox_parked INSERT; "+
				"outbox_parked_pos_seq USAGE; outbox_revision INSERT,SELECT,UPDATE; outbox_seq_seq USAGE")
		}

		f.Exec(`CREATE TABLE {schema}.orders (id int);
			CREATE FUNCTION {schema}.placed() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				PERFORM {schema}.outbox_enqueue('now', 'k', 'y', '{}', revisions => true);
				PERFORM {schema}.outbox_enqueue('later', 'k', 'y', '{}', delay => '1 hour');
				RETURN NULL;
			END $$;
			CREATE TRIGGER placed AFTER INSERT ON {schema}.orders FOR EACH ROW EXECUTE FUNCTION {schema}.placed()`)
		for _, role := range []string{"anon", "authenticated"} {
			f.Exec(`SET LOCAL ROLE ` + role + `; INSERT INTO {schema}.orders VALUES (1)`)
		}
		f.Is("messages", []any{f.ReadyTopics(), f.Parked()}, "[[now now] [later:scheduled later:scheduled]]")

		f.Exec(`ALTER FUNCTION {schema}.placed() SECURITY DEFINER`)
		for _, warning := range warnings {
			_, remedy, _ := strings.Cut(warning, "REVOKE")
			f.Script("REVOKE" + remedy)
		}
		f.Is("warnings after their remedies", f.Findings(true), "[]")
		f.Exec(`SET LOCAL ROLE anon; INSERT INTO {schema}.orders VALUES (1)`)
		f.Is("messages after the remedies", f.ReadyTopics(), "[now now now]")
	})
}

// TestCheckFailsOnlyIfAnonReads compares each finding with what the role really gets, and runs the remedy.
func TestCheckFailsOnlyIfAnonReads(t *testing.T) {
	const grant, secure = `GRANT SELECT ON {ready} TO anon; `, `GRANT SELECT ON {ready} TO anon; ALTER TABLE {ready} ENABLE ROW LEVEL SECURITY; `
	for name, c := range map[string]struct {
		setup string
		reads bool
	}{
		"Granted":        {grant, true},
		"Column":         {`GRANT SELECT (payload) ON {ready} TO anon`, true},
		"Public":         {`GRANT SELECT ON {ready} TO PUBLIC`, true},
		"Inherited":      {`GRANT SELECT ON {ready} TO readers; GRANT readers TO anon`, true},
		"OpenPolicy":     {secure + `CREATE POLICY p ON {ready} USING (true)`, true},
		"OtherColumns":   {`GRANT SELECT (id), INSERT ON {ready} TO anon`, false},
		"ClosedSchema":   {grant + `REVOKE USAGE ON SCHEMA {schema} FROM anon`, false},
		"NoPolicy":       {secure, false},
		"OthersPolicy":   {secure + `CREATE POLICY p ON {ready} TO readers USING (true)`, false},
		"InsertPolicy":   {secure + `CREATE POLICY p ON {ready} FOR INSERT WITH CHECK (true)`, false},
		"FilteredPolicy": {secure + `CREATE POLICY p ON {ready} USING (current_user <> 'anon')`, false},
		"Restricted":     {secure + `CREATE POLICY p ON {ready} USING (true); CREATE POLICY q ON {ready} AS RESTRICTIVE TO anon USING (false)`, false},
	} {
		t.Run(name, func(t *testing.T) {
			behindAPI(t, func(t *testing.T, f *fixture) {
				readers := "readers_" + storetest.Random()
				f.Exec(`CREATE ROLE ` + readers)
				t.Cleanup(func() { f.OK(run(context.Background(), f.DSN, "DROP OWNED BY "+readers+"; DROP ROLE "+readers)) })
				f.Migrate()
				f.Insert(storetest.Message("t", ""))
				f.Exec(strings.ReplaceAll(c.setup, "readers", readers))
				reads := func() bool {
					tx := f.Lock(`SET LOCAL ROLE anon`)
					defer func() { f.OK(tx.Rollback()) }()
					return tx.QueryRowContext(t.Context(), f.SQL(`SELECT payload FROM {ready}`)).Scan(new([]byte)) == nil
				}
				problems := f.Inspect().Problems
				f.Is("anon reads, and Inspect says so", []bool{reads(), len(problems) > 0}, []bool{c.reads, c.reads})
				if c.reads {
					_, remedy, _ := strings.Cut(problems[0], "REVOKE")
					f.Script("REVOKE" + remedy)
					f.Is("after the remedy", []any{reads(), f.Inspect().Problems}, "[false []]")
				}
			})
		})
	}
}

// TestWarnsOnlyIfAnonEnqueues does the same for the right to add messages.
func TestWarnsOnlyIfAnonEnqueues(t *testing.T) {
	const grant, secure = `GRANT INSERT ON {ready} TO anon; `, `GRANT INSERT ON {ready} TO anon; ALTER TABLE {ready} ENABLE ROW LEVEL SECURITY; `
	for name, c := range map[string]struct {
		setup  string
		forges bool
	}{
		"Granted":        {grant, true},
		"Public":         {`GRANT INSERT ON {ready} TO PUBLIC`, true},
		"OpenPolicy":     {secure + `CREATE POLICY p ON {ready} USING (true)`, true},
		"InsertPolicy":   {secure + `CREATE POLICY p ON {ready} FOR INSERT WITH CHECK (true)`, true},
		"ClosedSchema":   {grant + `REVOKE USAGE ON SCHEMA {schema} FROM anon`, false},
		"NoPolicy":       {secure, false},
		"SelectPolicy":   {secure + `CREATE POLICY p ON {ready} FOR SELECT USING (true)`, false},
		"FilteredPolicy": {secure + `CREATE POLICY p ON {ready} USING (true) WITH CHECK (current_user <> 'anon')`, false},
	} {
		t.Run(name, func(t *testing.T) {
			behindAPI(t, func(t *testing.T, f *fixture) {
				f.Migrate()
				f.Exec(c.setup)
				forges := func() bool {
					tx := f.Lock(`SET LOCAL ROLE anon`)
					defer func() { f.OK(tx.Rollback()) }()
					_, err := tx.ExecContext(t.Context(), f.SQL(`INSERT INTO {ready} (lane, id, topic, type, payload) VALUES (0, md5('forged')::uuid, 't', 'y', '')`))
					return err == nil
				}
				warning := func() string {
					all := f.Inspect().Warnings
					if i := slices.IndexFunc(all, func(w string) bool { return strings.HasPrefix(w, "role anon") }); i >= 0 {
						return all[i]
					}
					return ""
				}
				f.Is("anon enqueues, and Inspect says so", []bool{forges(), warning() != ""}, []bool{c.forges, c.forges})
				if _, remedy, found := strings.Cut(warning(), "REVOKE"); found {
					f.Script("REVOKE" + remedy)
					f.Is("after the remedy", []any{forges(), warning()}, []any{false, ""})
				}
			})
		})
	}
}
