package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
)

const vitessComment = "Version: 22.0.1 (Git revision 0a1b2c3 branch 'HEAD') built on Wed Jun 18 by vitess@host using go1.24.4 linux/amd64"

// A disguise holds a product's answers.
type disguise struct {
	version, comment string
	// database, if not empty, is the session's database.
	database string
	// shards is a list with spaces, in which $ stands for the fixture's schema. If it is empty, the query fails.
	shards string
	// lacks, if not empty, is a word that makes a statement fail.
	lacks string
}

// An impostor connects to a real server that identifies itself as another product.
type impostor struct {
	driver.Connector
	rewrite *strings.Replacer
	mu      sync.Mutex
	sent    []string
}

// disguised returns a copy of the fixture with a new store, whose pool leads to an impostor.
func (f *fixture) disguised(t *testing.T, d disguise) (*fixture, *impostor) {
	g := f.in(t)
	g.Exec("CREATE DATABASE IF NOT EXISTS {schema}")
	text := func(s string) string { return fmt.Sprintf("X'%x'", strings.ReplaceAll(s, "$", f.Tables.Schema)) }
	pairs := []string{"@@version_comment", text(d.comment), "@@version", text(d.version)}
	if d.database != "" {
		pairs = append(pairs, "SELECT DATABASE()", "SELECT "+text(d.database))
		g.Tables.Schema = ""
	}
	var rows []string
	for shard := range strings.FieldsSeq(d.shards) {
		rows = append(rows, "SELECT "+text(shard))
	}
	if len(rows) > 0 {
		pairs = append(pairs, "SHOW VITESS_SHARDS", strings.Join(rows, " UNION ALL "))
	}
	if d.lacks != "" {
		pairs = append(pairs, d.lacks, "NOT SUPPORTED HERE")
	}
	server := &impostor{Connector: f.plainConnector(f.DSN), rewrite: strings.NewReplacer(pairs...)}
	g.DB = g.openDB(server)
	g.Bind()
	return g, server
}

func (i *impostor) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := i.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return impostorConn{c, c.(driver.ConnBeginTx), i}, nil
}

// take returns the statements since its last call.
func (i *impostor) take() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	sent := i.sent
	i.sent = nil
	return sent
}

func (i *impostor) receive(statement string) string {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.sent = append(i.sent, statement)
	return i.rewrite.Replace(statement)
}

type impostorConn struct {
	driver.Conn
	driver.ConnBeginTx
	server *impostor
}

func (c impostorConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return c.Conn.(driver.ExecerContext).ExecContext(ctx, c.server.receive(query), args)
}

func (c impostorConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return c.Conn.(driver.QueryerContext).QueryContext(ctx, c.server.receive(query), args)
}

func TestRelativesAreRefusedBeforeDDL(t *testing.T) {
	const tidb, vitess = "use MySQL or MariaDB", "has 2 shards"
	ddl := regexp.MustCompile(`(?m)^(CREATE|ALTER|DROP|RENAME) .*`)
	onEachEmpty(t, func(t *testing.T, f *fixture) {
		for name, c := range map[string]struct {
			disguise
			want string
		}{
			"TiDB":              {disguise{version: "8.0.11-TiDB-v8.5.6"}, tidb},
			"renamed TiDB":      {disguise{version: "8.4.0", comment: "TiDB Server (Apache License 2.0) Community Edition"}, tidb},
			"Vitess":            {disguise{version: "8.0.40-Vitess", shards: "$/-80 $/80- other/0"}, vitess},
			"renamed Vitess":    {disguise{version: "8.4.0", comment: vitessComment, shards: "$/-80 $/80-"}, vitess},
			"PlanetScale":       {disguise{version: "8.0.23-PlanetScale", database: "$@primary", shards: "$/-80 $/80- other/-"}, vitess},
			"the only keyspace": {disguise{version: "8.0.23-PlanetScale", database: "@primary", shards: "$/-80 $/80-"}, vitess},
		} {
			t.Run(name, func(t *testing.T) {
				f, server := f.disguised(t, c.disguise)
				box := f.Box(f.DB)
				_, err := box.Migrate(t.Context())
				f.Says(err, c.want)
				_, err = f.Store.(dialect.Partitioner).PartitionDone(t.Context(), f.DB)
				f.Says(err, c.want)
				err = box.Check(t.Context())
				f.Says(err, c.want)
				f.Is("not ready", errors.Is(err, outbox.ErrNotReady), true)
				f.Is("problems", len(box.Problems(f.Inspect())), 1)
				for _, statement := range server.take() {
					if !identifying.MatchString(statement) {
						t.Errorf("sent %s", statement)
					}
				}

				_, warning := sqlroutine.Install(t.Context(), f.Resolved(), f.DB)
				f.Says(warning, c.want)
				_, err = conformance.Check(t.Context(), conformance.Target{
					Dialect: engine.Dialect, Schema: f.Tables.Schema,
					Open: func(context.Context) (*sql.DB, error) { return sql.OpenDB(server), nil },
				}, conformance.Options{})
				f.Says(err, c.want)
				f.Is("DDL", ddl.FindAllString(strings.Join(server.take(), "\n"), -1), "[]")
			})
		}
	})
}

// identifying matches the statements that identify a server.
var identifying = regexp.MustCompile(`@@version|VITESS_SHARDS`)

func TestRelativesGetAWarningAndNoFloors(t *testing.T) {
	onEachEmpty(t, func(t *testing.T, f *fixture) {
		for name, d := range map[string]disguise{
			"unsharded":         {shards: "$/0 $2/-80 $2/80-"},
			"one shard":         {database: "$:-80@primary", shards: "$/-80 $/80-"},
			"several keyspaces": {database: "@primary", shards: "$/- other/-80 other/80-"},
		} {
			t.Run(name, func(t *testing.T) {
				d.version = "8.0.40-Vitess"
				f, server := f.disguised(t, d)
				f.Migrate()
				f.Is("server", f.Inspect().Server, "Vitess 8.0.40-Vitess")
				f.Says(f.Findings(true), "Vitess", "untested", "outbox conformance")
				server.take()
				f.Is("horizon", enginetest.Horizon(&f.Fixture, dialect.Floors{}), dialect.Horizon{})
				f.Is("statements of a horizon", server.take(), "[]")
			})
		}
	})
}

func TestRelativesExplainErrors(t *testing.T) {
	onEachEmpty(t, func(t *testing.T, f *fixture) {
		for _, d := range []disguise{
			{version: "8.0.40-Vitess"},
			{version: "8.0.40-Vitess", shards: "$/0", lacks: "CURRENT_USER"},
		} {
			f, _ := f.disguised(t, d)
			f.MigrateFails("1064", "the server is Vitess", "outbox conformance")
			_, err := f.Store.Inspect(t.Context(), f.DB)
			f.Says(err, "1064", "the server is Vitess", "outbox conformance")
		}
	})
}

// TestLookalikesAreNoRelatives also checks that a store recovers when its server is no longer refused.
func TestLookalikesAreNoRelatives(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		refused, _ := f.disguised(t, disguise{version: "8.0.11-TiDB-v8.5.6"})
		for _, d := range []disguise{
			{version: "8.0.36-28", comment: "Percona Server (GPL), Release '28', Revision '47601f19'"},
			{version: "8.4.5-was-TiDB", comment: "replaces Vitess and TiDB Server"},
		} {
			refused.Says(refused.Inspect().Problems, "TiDB")
			f, _ := f.disguised(t, d)
			f.Store = refused.Store
			f.Migrate()
			f.Is("findings", f.Findings(true), "[]")
			f.Is("has a horizon", enginetest.Horizon(&f.Fixture, dialect.Floors{}).Server != 0, true)
		}
	})
}
