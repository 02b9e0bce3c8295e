package main

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/standin/tds"
)

// servicesDSNs returns a database's DSN as services write it.
func servicesDSNs(dsn string) []string {
	if strings.HasPrefix(dsn, "sqlite:") {
		return []string{dsn + "?_busy_timeout=10000&_journal_mode=WAL&_txlock=immediate&_loc=auto&_cslike=1&_cache_size=-64&cache=shared"}
	}
	u := dsns.Parse(dsn)
	user, name := u.User.Username(), u.Path
	password, _ := u.User.Password()
	switch u.Scheme {
	case "postgres", "postgresql":
		const options = "pool_max_conns=1 pool_max_conn_lifetime=1m binary_parameters=yes TimeZone=Asia/Shanghai"
		return []string{
			dsns.With(dsn, "pool_max_conns", "1", "binary_parameters", "yes"),
			fmt.Sprintf("host=%s port=%s user=%s dbname=%s %s password='%s'", u.Hostname(), u.Port(), user, name[1:], options, password),
		}
	case "mysql", "mariadb":
		const options = "charset=utf8mb4&parseTime=True&loc=Local&multiStatements=true&clientFoundRows=true&time_zone=%27-11%3A00%27"
		return []string{
			fmt.Sprintf("%s:%s@tcp(%s)%s?%s", user, password, u.Host, name, options),
			fmt.Sprintf("%s:%s@(%s)%s", user, password, u.Host, name),
			fmt.Sprintf("%s:%s@%s?dial_address=%s", user, password, name, url.QueryEscape(u.Host)),
		}
	case "sqlserver":
		rest := fmt.Sprintf("database=%s;encrypt=%s;", u.Query().Get("database"), cmp.Or(u.Query().Get("encrypt"), "false"))
		return []string{
			fmt.Sprintf(`Server=tcp:%s,%s;User ID=%s;Password="%s";Max Pool Size=50;%s`, u.Hostname(), u.Port(), user, password, rest),
			fmt.Sprintf("odbc:server=%s;port=%s;user id=%s;%spassword={%s}", u.Hostname(), u.Port(), user, rest, password),
		}
	}
	return []string{dsn}
}

func TestServicesDSN(t *testing.T) {
	everyDatabase(t, func(t *testing.T, _ string, s *cmdtest.Shell, _ *sql.DB) { takesServicesDSNs(t, s.Env["OUTBOX_DSN"]) })
	t.Run("sqlserver-standin", func(t *testing.T) {
		server, err := tds.Start(t.Context(), optin.Servers(t, "postgres")[0].DSN)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Close(context.Background()) })
		takesServicesDSNs(t, server.DSN())
	})
}

// takesServicesDSNs tries each place that takes a DSN.
func takesServicesDSNs(t *testing.T, plain string) {
	t.Helper()
	for i, dsn := range servicesDSNs(plain) {
		from, to := fmt.Sprint("from", i), fmt.Sprint("to", i)
		s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": dsn})
		s.OK("", "migrate", "--prefix", from)
		s.OK("", "migrate", "--prefix", to, "--dsn", dsn)
		s.OK(order, "enqueue", "--prefix", from)
		s.OK("", "relay", "--prefix", from, "--until-empty", "--publish", dsn+"#prefix="+to)
		s.OK("", "move", "--prefix", to, "--to", dsn, "--to-prefix", "moved", "--dry-run")

		dir := t.TempDir()
		cmdtest.WriteFile(t, filepath.Join(dir, "dsn"), dsn+"\r\n")
		shop := saveShop(t, dir, "outboxes:\n  a: {dsn-file: dsn, prefix: "+to+", publish: 'stdout:'}\n")
		cmdtest.With(t, nil).OK("", "status", "--config", shop)
		if s.Env["OUTBOX_PREFIX"] = to; s.Status("ready") != 1 {
			t.Errorf("%s: the message has not arrived", dsn)
		}
	}
}

// The file publisher and SQLite share a scheme.
func TestFilePublisherRefusesDatabase(t *testing.T) {
	s, consumer := cmdtest.Migrated(t), cmdtest.Migrated(t)
	s.OK(order, "enqueue")
	for _, options := range []string{"", "?_txlock=immediate", "#prefix=billing"} {
		s.Fails(cli.ExitUsage, "", []string{"relay", "--until-empty", "--publish", "file:" + fileOf(consumer) + options}, "write sqlite:")
	}
}
