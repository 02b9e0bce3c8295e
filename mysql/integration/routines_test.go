package integration_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestRoutines(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		routinetest.Suite{
			New: func(t *testing.T) *storetest.Fixture { return &unmigrated(t, server.DSN).Fixture },
			As:  as(t, server, func(dsn string) string { return dsn }),
			Trigger: []string{`CREATE TRIGGER {schema}.placed AFTER INSERT ON {schema}.orders FOR EACH ROW
				CALL outbox_enqueue('orders', NEW.id, 'placed', JSON_OBJECT('note', NEW.note), JSON_OBJECT('revisions', TRUE), @id)`},
			Revoke:   []string{`REVOKE INSERT ON {ready} FROM {user}`, `REVOKE INSERT ON {inbox} FROM {user}`},
			OddNames: true,
			Remedy:   "CREATE ROUTINE", Denied: "denied",
		}.Run(t)
	})
}

// TestRoutinesNeedNoSuper matters with a binary log, which MySQL keeps by default.
func TestRoutinesNeedNoSuper(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		user := "o_" + storetest.Random()
		f.Exec(`CREATE USER ` + user + ` IDENTIFIED BY 'Pp1secret'`)
		f.Exec(`GRANT CREATE ROUTINE, INSERT ON {schema}.* TO ` + user)
		owner := f.Fixture
		owner.DB = f.Open(dsns.WithDatabase(dsns.WithUser(f.DSN, user, "Pp1secret"), f.Tables.Schema))
		f.Is("routines created", len(routinetest.Install(&owner)), 4)
		f.OK(routinetest.Call(&owner, "k"))
		f.OK(sqlroutine.Drop(f.Context(), f.Resolved(), f.DB))
		f.Exec(`DROP USER ` + user)
	})
}

// TestRoutinesKeepUnknownGrants upgrades as a user that lacks one right after another. MySQL must keep the old routines
// until the user can create them again with their grants.
func TestRoutinesKeepUnknownGrants(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		user, dsn := f.newUser("")
		f.Exec("GRANT ALL ON {schema}.* TO " + user)
		owner := f.Fixture
		owner.DB = f.Open(dsn)
		routinetest.Outdate(&owner)
		producer := f.Role(as(t, &containers.Server{DSN: f.DSN}, without), conformance.Producer)
		changes := [][]string{
			nil,
			{"GRANT SELECT ON mysql.procs_priv TO %s", "GRANT EXECUTE, ALTER ROUTINE ON PROCEDURE {schema}.outbox_enqueue TO %s WITH GRANT OPTION"},
			{"GRANT GRANT OPTION ON {schema}.* TO %s", "REVOKE CREATE ROUTINE ON {schema}.* FROM %s"},
			{"GRANT CREATE ROUTINE ON {schema}.* TO %s"},
		}
		if f.isMariaDB() {
			changes = changes[:1]
		}
		for i, statements := range changes {
			for _, statement := range statements {
				f.Exec(fmt.Sprintf(statement, user))
			}
			if created, warning := sqlroutine.Install(t.Context(), f.Resolved(), f.Open(dsn)); i == len(changes)-1 {
				f.Is("routines replaced, and the warning", []any{len(created.Replaced), warning}, "[4 ]")
			} else {
				f.Says(warning, "the old routines stay", "mysql.procs_priv")
			}
			f.OK(routinetest.Call(producer, "k"))
			f.Is("routines", f.Count(`SELECT COUNT(*) FROM information_schema.routines WHERE routine_schema = ?`, f.Tables.Schema), 4)
		}
	})
}

// TestRoutinesOfOtherLanes migrates as a user that may drop the routines, but not keep their grants. No call may
// put a message into the wrong lane, and no routine may be dropped without need.
func TestRoutinesOfOtherLanes(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		if f.isMariaDB() {
			t.Skip("MariaDB replaces a routine in one statement")
		}
		user, dsn := f.newUser("")
		f.Exec("GRANT ALL ON {schema}.* TO " + user)
		other := f.Fixture
		other.DB, other.Tables.Lanes = f.Open(dsn), 64
		other.Bind()
		routinetest.Install(&other)
		f.Exec("REVOKE CREATE ROUTINE ON {schema}.* FROM " + user)
		install := func(left string) (sqlroutine.Installed, string) {
			t.Helper()
			done, warning := sqlroutine.Install(t.Context(), f.Resolved(), f.Open(dsn))
			f.Is("routines", f.Count(`SELECT COUNT(*) FROM information_schema.routines WHERE routine_schema = ?`, f.Tables.Schema), left)
			return done, warning
		}
		_, warning := install("4")
		f.Says(warning, "the old routines stay")
		f.Says(routinetest.Call(&f.Fixture, "42"), "lane_fits")

		f.Exec(`ALTER TABLE {ready} DROP CHECK {name:lane_fits}`) // as before MySQL 8.0.16
		_, warning = install("2")
		f.Says(warning, "except those that enqueue", "CREATE ROUTINE")

		f.Exec("GRANT CREATE ROUTINE ON {schema}.* TO " + user)
		done, warning := install("4")
		f.Is("routines without grants, and the warning", []any{len(done.Created), warning}, "[4 ]")
		f.OK(routinetest.Call(&f.Fixture, "42"))
		f.Is("lane", f.Count(`SELECT lane FROM {ready}`), dialect.LaneOfKey(dialect.KeyHash("42"), lanes))
	})
}

// TestTriggerWithoutRoutine has the state after a dump without --routines.
func TestTriggerWithoutRoutine(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.orders (id INT)`)
		user, dsn := f.newUser("")
		f.Exec("GRANT TRIGGER ON {schema}.* TO " + user)
		for callee, warns := range map[string]bool{
			"outbox_enqueue": true, "`outbox_enqueue` ": true, "{schema} . OUTBOX_ENQUEUE_BYTES": true,
			"other.outbox_enqueue": false, "outbox_enqueue2": false, "my_outbox_enqueue": false,
		} {
			f.Exec(`CREATE TRIGGER {schema}.placed AFTER INSERT ON {schema}.orders FOR EACH ROW call ` + callee + `('t', NEW.id, 't', '', NULL, @id)`)
			if warns {
				f.Says(sqlroutine.Inspect(t.Context(), f.Resolved(), f.DB).Problems, "`placed` calls the routine", "outbox migrate")
				routinetest.Install(&f.Fixture)
				blind := sqlroutine.Inspect(t.Context(), f.Resolved(), f.Open(dsn))
				f.Says(blind.Warnings, "`placed` calls the routine", "cannot find")
				f.Is("problems of a user who cannot see the routine", blind.Problems, "[]")
			}
			f.Is("warnings with a call of "+callee, sqlroutine.Warnings(t.Context(), f.Resolved(), f.DB), "[]")
			f.OK(sqlroutine.Drop(t.Context(), f.Resolved(), f.DB))
			f.Exec(`DROP TRIGGER {schema}.placed`)
		}
	})
}

// Neither a mention of a routine nor a call of the user's own procedure is a fault, and looking runs no procedure.
func TestTriggerThatNeedsNoRoutine(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.orders (note TEXT) ENGINE=MyISAM`) // no rollback hides a write
		f.Exec(`CREATE TABLE {schema}.placed (note TEXT)`)
		f.Exec(`CREATE PROCEDURE {schema}.Outbox_Cancel() INSERT INTO {schema}.orders VALUES ('called')`)
		for _, body := range []string{
			"CALL Outbox_Cancel();", "SET NEW.note = 'call outbox_enqueue(it)';", `SET NEW.note = "call outbox_enqueue(it)";`,
			"/* CALL outbox_enqueue(1) */", "-- CALL outbox_enqueue(1)", "# CALL outbox_enqueue(1)",
		} {
			f.Exec("CREATE TRIGGER {schema}.noted BEFORE INSERT ON {schema}.placed FOR EACH ROW BEGIN\n" + body + "\nEND")
			found := sqlroutine.Inspect(t.Context(), f.Resolved(), f.DB)
			f.Is("findings about "+body, append(found.Problems, found.Warnings...), "[]")
			f.Exec(`DROP TRIGGER {schema}.noted`)
		}
		f.Is("calls of the user's procedure", f.Count(`SELECT COUNT(*) FROM {schema}.orders`), 0)
	})
}

// TestInboxAfterNumber binds one id as a DOUBLE. MySQL then rounds each later numeric text on that statement, unless the
// call casts it. Whatever the id's length, a new one must not pass as a duplicate.
func TestInboxAfterNumber(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		session := f.Single()
		defer session.Close()
		run := func(statement string, args ...any) error {
			_, err := session.ExecContext(t.Context(), f.SQL(statement), args...)
			return err
		}
		for _, argument := range []string{"?", "CAST(? AS CHAR)"} {
			f.Exec(`DELETE FROM {inbox}`)
			f.OK(run(`PREPARE record FROM 'CALL {schema}.outbox_inbox_record(''c'', ` + argument + `, @is_new)'`))
			f.OK(run(`SET @id = 7e0`))
			f.OK(run(`EXECUTE record USING @id`))
			for zeros := range 40 {
				for _, id := range []string{"1%s1", "1%s2", "179%s3", "179%s4"} {
					id = fmt.Sprintf(id, strings.Repeat("0", zeros))
					f.OK(run(`SET @id = '` + id + `'`))
					if err := run(`EXECUTE record USING @id`); err != nil && argument == "?" {
						f.Says(err, "outbox: message_id looks like")
						continue
					}
					f.Is("records of "+id+" with "+argument, f.Count(`SELECT COUNT(*) FROM {inbox} WHERE message_id = ?`, id), 1)
				}
			}
		}
	})
}

// TestRoutinesScript runs the script with the command-line client, in sessions that read quotes, backslashes and
// characters differently. A routine keeps the character set of the session that created it.
func TestRoutinesScript(t *testing.T) {
	if _, err := exec.LookPath("mariadb"); err != nil {
		need.Missing(t, "dump-tools", "mariadb is not installed")
	}
	onEach(t, func(t *testing.T, f *fixture) {
		e, _ := sqlroutine.Of(f.Resolved())
		u := dsns.Parse(f.DSN)
		password, _ := u.User.Password()
		for _, charset := range []string{"latin1", "utf8", "utf8mb4", "binary"} {
			cmd := exec.CommandContext(t.Context(), "mariadb", "--no-defaults", "--protocol=tcp", "--host="+u.Hostname(), "--port="+u.Port(),
				"--user="+u.User.Username(), "--default-character-set="+charset, "--init-command=SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'")
			cmd.Env, cmd.Stdin = append(os.Environ(), "MYSQL_PWD="+password), strings.NewReader(sqlroutine.Script(e, "")+"SELECT @@sql_mode;")
			out, err := cmd.CombinedOutput()
			f.Says(string(out), "\nANSI_QUOTES,NO_BACKSLASH_ESCAPES\n")
			f.OK(err)
			f.Is("routines left to create", routinetest.Install(&f.Fixture), "[]")
			f.OK(f.Lock(`CALL {schema}.outbox_enqueue('t', 'é', 't', '😀', ?, @id)`, `{"headers": {"a": "\\n😀"}, "id": "0197c3a0-5b1e-7c3d-9a52-3f4b8d0e6a01",
			"content_type": "é", "delay": 0, "revision": 1, "revisions": true, "max_payload": 4}`).Rollback())
			f.Exec(`CALL {schema}.outbox_enqueue('t', NULL, 't', '', '{"headers": {"expirytime": "2099-01-31t12:00:00z"}, "delay": 1}', @id)`)
			f.Exec(`CALL {schema}.outbox_cancel('0197c3a0-5b1e-7c3d-9a52-3f4b8d0e6a01', @in_time)`)
			f.Exec(`CALL {schema}.outbox_inbox_record('é', ?, @is_new)`, charset)
			f.OK(sqlroutine.Drop(t.Context(), f.Resolved(), f.DB))
		}
		f.Tables.Lanes = 32
		f.Bind()
		e, _ = sqlroutine.Of(f.Resolved())
		_, err := f.DB.ExecContext(t.Context(), e.Before[0])
		f.Says(err, "does not have 32 lanes")
	})
}

// TestRoutinesRefuse passes what the server would otherwise store changed, because the session is not strict.
func TestRoutinesRefuse(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		lax := f.Open(with(without(f.DSN), "sql_mode", "''"))
		for arguments, want := range map[string]string{
			`'k', 't', X'41FF42', NULL`:                                          "payload is not UTF-8",
			`'k', 't', CONVERT('{}' USING utf16), NULL`:                          "payload is not UTF-8",
			`'k', 't', '[object Object]', NULL`:                                  "payload is not JSON",
			`CONVERT('é' USING latin1), 't', '', NULL`:                           "key is not UTF-8",
			`REPEAT('k', 70000), 't', '', NULL`:                                  "key has 70000 bytes",
			`'k', 't', '', CONVERT('{"headers": {"a": "é"}}' USING latin1)`:      "options are not a JSON object",
			`'k', 't', '', '[1]'`:                                                "options are not a JSON object",
			`'k', 't', '', '{"contentType": "a"}'`:                               "options have an unknown name",
			`'k', 't', '', '{"id": "0197c3a0-5b1e-7c3d-9a52-3f4b8d0e6a"}'`:       "id is not a UUID",
			`'k', 't', '', '{"delay": "15 minutes"}'`:                            "delay is not a number",
			`'k', 't', '', '{"revision": 1.5}'`:                                  "revision is not a whole number",
			`'k', 't', '', '{"revision": 9223372036854775808}'`:                  "revision is not a whole number",
			`'k', 't', '', '{"revisions": "yes"}'`:                               "revisions is neither",
			`'k', 't', '', '{"revisions": true}'`:                                "revisions need a transaction",
			`'k', 't', '', '{"headers": "{}"}'`:                                  "headers are not a JSON object",
			`'k', 't', '', '{"headers": {"a": {"b": "c"}}}'`:                     "headers need",
			`'k', 't', '', '{"headers": {"a": "\\u000D"}}'`:                      "headers need",
			`'k', 't', '', '{"headers": {"a\\u003a": ""}, "content_type": "a"}'`: "headers need",
			`'k', 't', '', '{"headers": {"a": "C:\\q"}}'`:                        "", // MySQL refuses the JSON, and MariaDB the header
			`'k', 't', '', '{"delay": 9999999999}'`:                              "delay is not a number",
		} {
			_, err := lax.ExecContext(f.Context(), f.SQL(`CALL {schema}.outbox_enqueue('t', `)+arguments+`, @id)`)
			f.Says(err, "outbox: "+want)
		}
		f.Is("rows", f.Count(`SELECT (SELECT COUNT(*) FROM {ready}) + (SELECT COUNT(*) FROM {revision})`), 0)
	})
}

func TestRoutineKeepsLastInsertID(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		f.Exec(`CREATE TABLE {schema}.orders (id INT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 42`)
		tx := f.Lock(`INSERT INTO {schema}.orders () VALUES ()`)
		f.ExecIn(tx, `CALL {schema}.outbox_enqueue('orders', LAST_INSERT_ID(), 'placed', '', NULL, @id)`)
		f.ExecIn(tx, `CALL {schema}.outbox_cancel(@id, @in_time)`)
		var last int
		f.OK(tx.QueryRowContext(f.Context(), `SELECT LAST_INSERT_ID()`).Scan(&last))
		f.OK(tx.Commit())
		f.Is("LAST_INSERT_ID", last, 42)
		f.Is("keys", f.List(`SELECT {key} FROM {ready}`), "[42]")
	})
}

// TestRoutineLeavesNoGap commits after a duplicate id, which does not end the transaction here.
func TestRoutineLeavesNoGap(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		tx := f.Begin()
		for i, last := range "112" {
			_, err := tx.ExecContext(t.Context(), f.SQL(`CALL {schema}.outbox_enqueue('t', 'k', 't', '', ?, @id)`),
				`{"revisions": true, "id": "0197c3a0-5b1e-7c3d-9a52-3f4b8d0e6a0`+string(last)+`"}`)
			f.Is("duplicate", engine.Dialect.Classify(err) == dialect.Duplicate, i == 1)
		}
		f.OK(tx.Commit())
		f.Is("revisions", f.List(`SELECT revision FROM {ready} ORDER BY seq`), "[1 2]")
	})
}
