//go:build unix

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

const sqlcPackage = "github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1"

// TestSqlc puts each script among a service's migrations. sqlc must still generate the service's queries.
func TestSqlc(t *testing.T) {
	level.Long(t, "builds sqlc")
	check(t, buildCommand())
	install := program{line: []string{"go", "install", sqlcPackage}}
	install.Env = []string{"GOBIN=" + scratch}
	install.run(t)

	for engine, inSqlc := range map[string]string{"postgres": "postgresql", "mysql": "mysql", "sqlite": "sqlite"} {
		schema := program{line: []string{cmdtest.Executable, "schema", "--engine", engine}}
		// all returns the scripts for one outbox.
		all := func(flags ...string) []string {
			if engine == "sqlite" {
				return []string{schema.run(t, flags...)}
			}
			return []string{schema.run(t, append(flags, "--partition-done=day")...), schema.run(t, append(flags, "--routines")...)}
		}
		forms := map[string][]string{"a consumer too": append(all(), all("--prefix=billing")...)}
		for _, tool := range []string{"goose", "golang-migrate", "atlas", "flyway", "liquibase"} {
			forms[tool] = all("--tool", tool)
		}
		for version := 1; version < sqlstore.Newest; version++ {
			older, _, _ := strings.Cut(schema.run(t), fmt.Sprintf("-- version %d: ", version+1))
			forms[fmt.Sprint("from ", version)] = []string{older, schema.run(t, "--from", fmt.Sprint(version))}
		}
		if engine != "sqlite" {
			forms["grants"] = append(all(), schema.run(t, "--grants"))
			forms["a schema"] = append([]string{"CREATE SCHEMA messaging;"}, all("--schema=messaging")...)
		}
		for name, scripts := range forms {
			t.Run(engine+"/"+name, func(t *testing.T) { generates(t, inSqlc, scripts) })
		}
	}
}

// generates checks that sqlc gets past the scripts to the service's table, and that the code compiles.
func generates(t *testing.T, engine string, scripts []string) {
	folder := t.TempDir()
	check(t, os.Mkdir(filepath.Join(folder, "migrations"), 0o700))
	files := map[string]string{
		"sqlc.yaml":   `{version: "2", sql: [{engine: ` + engine + `, schema: migrations, queries: queries.sql, gen: {go: {package: db, out: db}}}]}`,
		"queries.sql": "-- name: ListOrders :many\nSELECT id, cents FROM orders;",
	}
	for i, script := range append(scripts, "CREATE TABLE orders (id bigint PRIMARY KEY, cents bigint NOT NULL);") {
		files[fmt.Sprintf("migrations/%d.sql", i)] = script
	}
	for name, text := range files {
		cmdtest.WriteFile(t, filepath.Join(folder, name), text+"\n")
	}
	sqlc := program{line: []string{filepath.Join(scratch, "sqlc"), "generate"}}
	sqlc.Dir = folder
	sqlc.run(t)
	db := filepath.Join(folder, "db")
	program{line: []string{"go", "build"}}.run(t, db+"/db.go", db+"/models.go", db+"/queries.sql.go")
}
