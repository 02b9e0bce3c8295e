//go:build unix

package clients

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

var buildCommand = sync.OnceValue(func() error { return cmdtest.Build(scratch) })

// TestMigrations has each tool install the first version, upgrade it, and add the routines.
func TestMigrations(t *testing.T) {
	migrate := java(t, "Migrate")
	check(t, buildCommand())
	for _, tool := range []string{"flyway", "liquibase"} {
		t.Run(tool, func(t *testing.T) {
			dbtest.Each(t, func(t *testing.T, db dbtest.Database) {
				command := commandOn(db.DSN)
				folder := t.TempDir()
				save := func(name, text string) { cmdtest.WriteFile(t, filepath.Join(folder, name), text+"\n") }
				save("changelog.yaml", "databaseChangeLog:\n  - includeAll: {path: sql}")
				check(t, os.Mkdir(filepath.Join(folder, "sql"), 0o700))

				// An older release printed the beginning of today's script.
				first, _, _ := strings.Cut(command.run(t, "schema", "--tool", tool), "-- version 2: ")
				save("sql/V1__outbox.sql", strings.TrimSuffix(first, "-- changeset outbox:version-2\n"))
				upgrade := []string{"schema", "--tool", tool, "--from", "1"}
				if !db.IsMySQL() {
					upgrade = append(upgrade, "--partition-done", "day")
				}
				save("sql/V2__upgrade.sql", command.run(t, upgrade...))
				save("sql/V3__routines.sql", command.run(t, "schema", "--tool", tool, "--routines"))
				migrate.run(t, tool, db.JDBC(), folder)
				checkInstalled(t, command, db)
			})
		})
	}
}

// commandOn returns the outbox command for a database.
func commandOn(dsn string) program {
	command := program{line: []string{cmdtest.Executable}}
	command.Env = []string{"OUTBOX_DSN=" + dsn}
	return command
}

// checkInstalled checks that a tool has installed what outbox migrate would.
func checkInstalled(t *testing.T, command program, db dbtest.Database) {
	var did struct{ Applied, Routines, Repaired []any }
	out := command.run(t, "migrate", "--json")
	if check(t, json.Unmarshal([]byte(out), &did)); len(did.Applied)+len(did.Routines)+len(did.Repaired) > 0 {
		t.Errorf("outbox migrate should find nothing to do:\n%s", out)
	}
	callsRoutine(t, db)

	// A tool that splits or strips a script may change a routine and still succeed.
	theirs := routines(t, db)
	for _, r := range theirs {
		db.Do(t, "DROP "+r.Kind+" "+r.Name)
	}
	command.run(t, "migrate")
	if ours := routines(t, db); len(ours) == 0 || !slices.Equal(theirs, ours) {
		t.Errorf("the tool created the routines\n%v\nand outbox migrate\n%v", theirs, ours)
	}
}

// callsRoutine enqueues through the routine, and runs a relay.
func callsRoutine(t *testing.T, db dbtest.Database) {
	const payload, value = `{"path":"C:\\new"}`, `\n "ß"`
	call := `SELECT outbox_enqueue('t', 'k', 'y', $1, headers => $2)`
	if db.IsMySQL() {
		call = `CALL outbox_enqueue('t', 'k', 'y', ?, CONCAT('{"headers": ', ?, '}'), @id)`
	}
	db.Do(t, call, payload, fmt.Sprintf(`{"h": %q}`, value))
	box, err := outbox.New(db.DB, db.Dialect, outbox.Config{})
	check(t, err)
	var broker outboxtest.Publisher
	check(t, outboxtest.Drain(t.Context(), box, &broker))
	if got := broker.Messages(); len(got) != 1 || string(got[0].Payload) != payload || got[0].Headers["h"] != value {
		t.Errorf("got %+v, want one message with the payload %s and the header %s", got, payload, value)
	}
}

type routine struct{ Kind, Name, Settings, Body string }

// routines returns the routines as the catalog has them.
func routines(t *testing.T, db dbtest.Database) (all []routine) {
	query := `SELECT 'FUNCTION', oid::regprocedure::text, coalesce(proconfig::text, ''), prosrc FROM pg_proc WHERE proname LIKE 'outbox%' ORDER BY 2`
	if db.IsMySQL() {
		query = `SELECT routine_type, routine_name, CONCAT_WS(' ', sql_mode, collation_connection, security_type, routine_comment), routine_definition
			FROM information_schema.routines WHERE routine_schema = DATABASE() ORDER BY 2`
	}
	rows, err := db.QueryContext(t.Context(), query)
	check(t, err)
	defer rows.Close()
	for rows.Next() {
		var r routine
		check(t, rows.Scan(&r.Kind, &r.Name, &r.Settings, &r.Body))
		all = append(all, r)
	}
	check(t, rows.Err())
	return all
}
