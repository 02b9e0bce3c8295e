package storetest

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// NamesTaken checks that Inspect and Migrate recognize a user's table or view that has one of
// the outbox's names, and create nothing. empty returns a fixture without tables, and contents
// lists what its schema holds.
func NamesTaken(t *testing.T, empty func(*testing.T) *Fixture, contents func(*Fixture) []string) {
	for _, create := range []string{
		`CREATE TABLE {ready} (id int, topic text, payload text)`,
		`CREATE VIEW {ready} AS SELECT 1 AS lane, 1 AS seq, 1 AS key_hash`,
		`CREATE TABLE {meta} (version int)`,
		`CREATE TABLE {inbox} (message_id text)`,
		`CREATE VIEW {audit} AS SELECT 1 AS id`,
		`CREATE TABLE {relay} (owner text)`,
		`CREATE TABLE {lane} (id int); CREATE TABLE {progress} (id int)`,
		`CREATE TABLE {schema}.orders (id int); CREATE INDEX {name:audit_id} ON {schema}.orders (id)`,
	} {
		t.Run(create, func(t *testing.T) {
			f := empty(t)
			if f.Tables.Schema == "" {
				create = strings.ReplaceAll(create, "{schema}.", "")
			}
			f.Exec(create)
			before := contents(f)
			_, err := f.Store.Migrate(f.Context(), f.DB)
			f.Says(err, "not ours", "--prefix", "docs/adopting.md")
			f.Is("contents", contents(f), before)
			found := f.Inspect()
			f.Is("version and problems", []any{found.Version, found.Problems}, []any{0, []error{err}})
			f.Is("recognized", sqlstore.IsNotOurs(found.Problems[0]), true)
		})
	}
	t.Run("optional", func(t *testing.T) {
		f := empty(t)
		for _, step := range f.Store.Steps()[:3] {
			_, err := f.DB.ExecContext(f.Context(), step.SQL)
			f.OK(err)
		}
		f.Exec(`CREATE TABLE {relay} (owner text)`)
		f.Says(f.Findings(true), "not ours")
		_, err := f.Store.Migrate(f.Context(), f.DB)
		f.Says(err, "not ours")
	})
}
