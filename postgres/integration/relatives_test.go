package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
)

const yugabyteVersion = "PostgreSQL 15.12-YB-2025.2.6.0-b0 on x86_64-pc-linux-gnu, compiled by clang version 19.1.0, 64-bit"

var errUnsupported = &pgconn.PgError{Code: "0A000", Message: "not supported"}

// An impostor is a pool whose server reports another version. The fixture's schema stands for the schema sys.
type impostor struct {
	*sql.DB
	disguise *strings.Replacer
	sent     []string
	// lacks, if not nil, matches the statements that fail.
	lacks *regexp.Regexp
}

func (f *fixture) impostor(version string) *impostor {
	db := &impostor{disguise: strings.NewReplacer("pg_catalog.version()", "'"+version+"'", "'sys'", "'"+f.Tables.Schema+"'")}
	db.DB = sqlhook.Open(f.DB, sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		db.sent = append(db.sent, s.SQL)
		if db.lacks != nil && db.lacks.MatchString(s.Kind+" "+s.SQL) {
			return errUnsupported
		}
		return nil
	}})
	f.Cleanup(func() { _ = db.Close() })
	return db
}

func (db *impostor) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return db.DB.QueryRowContext(ctx, db.disguise.Replace(query), args...)
}

func (f *fixture) inspectThrough(db dialect.DB) dialect.Inspection {
	f.Helper()
	in, err := f.Store.Inspect(f.Context(), db)
	f.OK(err)
	return in
}

func (f *fixture) horizonThrough(db dialect.DB) dialect.Horizon {
	f.Helper()
	h, err := f.Store.(dialect.Sweeper).Horizon(f.Context(), db, dialect.Floors{})
	f.OK(err)
	return h
}

func (f *fixture) createDSQLView() { f.Exec(`CREATE VIEW {schema}.iam_pg_role_mappings AS SELECT 1`) }

// onEachRelative runs test with an impostor of each product.
func onEachRelative(t *testing.T, test func(f *fixture, db *impostor, name string)) {
	t.Helper()
	onEach(t, func(t *testing.T, f *fixture) {
		f.createDSQLView()
		for name, version := range map[string]string{
			"YugabyteDB 2025.2.6.0-b0": yugabyteVersion,
			"CockroachDB v25.4.0":      "CockroachDB CCL v25.4.0 (x86_64-pc-linux-gnu, built 2025/10/28)",
			"Aurora DSQL":              "PostgreSQL 16",
		} {
			t.Run(name, func(t *testing.T) {
				f := f.in(t)
				f.Bind()
				test(f, f.impostor(version), name)
			})
		}
	})
}

func TestRelativesGetAWarning(t *testing.T) {
	onEachRelative(t, func(f *fixture, db *impostor, name string) {
		_, err := f.Store.Migrate(f.Context(), db)
		f.OK(err)
		in := f.inspectThrough(db)
		f.Is("server", in.Server, name)
		f.Is("problems", in.Problems, "[]")
		f.Says(in.Warnings, name, "untested", "outbox conformance")
	})
}

func TestRelativesHaveNoFloors(t *testing.T) {
	onEachRelative(t, func(f *fixture, db *impostor, _ string) {
		db.lacks = regexp.MustCompile(`txid_|xmin|pg_relation_file|pg_postmaster_start_time`)
		f.inspectThrough(db)
		db.sent = nil
		f.Is("horizon", f.horizonThrough(db), dialect.Horizon{})
		f.Is("statements of a horizon", len(db.sent), 0)

		f.Inspect()
		f.Is("sure, back on PostgreSQL", f.horizonThrough(f.DB).Sure, true)
	})
}

func TestRelativesExplainErrors(t *testing.T) {
	onEachRelative(t, func(f *fixture, db *impostor, name string) {
		explained := func(_ any, err error) {
			f.Helper()
			f.Says(err, name, "outbox conformance")
			f.Is("wraps the server's error", errors.Is(err, errUnsupported), true)
		}
		db.lacks = regexp.MustCompile(`^begin|current_setting`)
		explained(f.Store.Inspect(f.Context(), db))
		explained(f.Store.Migrate(f.Context(), db))
		explained(f.Store.(dialect.Partitioner).PartitionDone(f.Context(), db))

		db.lacks = regexp.MustCompile(`plpgsql`)
		_, warning := sqlroutine.Install(f.Context(), f.Resolved(), db)
		f.Says(warning, name, "outbox conformance")
	})
}

func TestRelativeWithSequenceCache(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		db := f.impostor(yugabyteVersion)
		f.Exec(`ALTER TABLE {ready} ALTER seq SET CACHE 100`) // what YugabyteDB makes of CACHE 1
		f.Says(f.inspectThrough(db).Problems, "cache 100", "ysql_sequence_cache_minval=1", "alter it to CACHE 1")
		f.Exec(`ALTER TABLE {ready} ALTER seq SET CACHE 1`)
		f.Is("problems", f.inspectThrough(db).Problems, "[]")
	})
}

func TestLookalikesAreNoRelatives(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		isPlain := func(version string) {
			db := f.impostor(version)
			in := f.inspectThrough(db)
			f.Is("server of "+version, in.Server, f.Inspect().Server)
			f.Is("warns", slices.ContainsFunc(in.Warnings, func(w string) bool { return strings.Contains(w, "untested") }), false)
			db.lacks = regexp.MustCompile(`^begin`)
			_, err := f.Store.Migrate(f.Context(), db)
			f.Is("error", err, errUnsupported)
		}
		isPlain("PostgreSQL 16")
		f.createDSQLView()
		isPlain("PostgreSQL 16.4 on aarch64-unknown-linux-gnu, compiled by gcc 9.5.0, 64-bit")
		isPlain("PostgreSQL 17.5 (not-YB-1, nor CockroachDB CCL v1) on x86_64-pc-linux-gnu")
	})
}
