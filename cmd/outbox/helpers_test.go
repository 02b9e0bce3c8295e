package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/commands"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// everyDatabase runs a test on a new database of each available server.
func everyDatabase(t *testing.T, test func(t *testing.T, engine string, s *cmdtest.Shell, db *sql.DB)) {
	t.Helper()
	t.Run("sqlite", func(t *testing.T) {
		s := cmdtest.New(t)
		test(t, "SQLite", s, openDB(t, s.Env["OUTBOX_DSN"]))
	})
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				t.Run(server.Version, func(t *testing.T) {
					name := "shop_" + strings.ToLower(rand.Text()[:10])
					execOn(t, server.DSN, "CREATE DATABASE "+name)
					t.Cleanup(func() { execOn(t, server.DSN, "DROP DATABASE "+name) })
					u := serverURL(t, server)
					u.Path = "/" + name
					heading := "MySQL and MariaDB"
					if engine == "postgres" {
						heading = "PostgreSQL"
					}
					test(t, heading, cmdtest.With(t, map[string]string{"OUTBOX_DSN": u.String()}), openDB(t, u.String()))
				})
			}
		})
	}
}

func serverURL(t *testing.T, server *containers.Server) *url.URL {
	t.Helper()
	u, err := url.Parse(server.DSN)
	if err != nil {
		t.Fatal("the server's DSN is not a URL") // err may hold a password
	}
	return u
}

// onEveryEngine runs f on fresh tables in SQLite and on every available server.
func onEveryEngine(t *testing.T, f func(t *testing.T, s *cmdtest.Shell)) {
	t.Helper()
	t.Run("sqlite", func(t *testing.T) { f(t, cmdtest.Migrated(t)) })
	for _, engine := range []string{"postgres", "mysql", "mariadb", "sqlserver", "oracle"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				t.Run(server.Version, func(t *testing.T) { f(t, onServer(t, server)) })
			}
		})
	}
}

// onServer creates tables with a random prefix and removes them after the test.
func onServer(t *testing.T, server *containers.Server) *cmdtest.Shell {
	t.Helper()
	s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": server.DSN, "OUTBOX_PREFIX": "cli_" + strings.ToLower(rand.Text()[:8])})
	s.OK("", "migrate")
	d := targetOf(t, server.DSN).Dialect
	t.Cleanup(func() {
		db := openDB(t, server.DSN)
		defer db.Close()
		store, err := d.Bind(dialect.Tables{Prefix: s.Env["OUTBOX_PREFIX"], Lanes: 1})
		if err == nil {
			err = sqlroutine.Drop(context.Background(), engine.New(nil, store), db)
		}
		if err != nil {
			t.Error(err)
		}
		for _, suffix := range []string{"", "_parked", "_done", "_lane", "_inbox", "_revision", "_progress", "_audit", "_relay", "_receiver", "_control", "_meta"} {
			execOn(t, server.DSN, "DROP TABLE "+s.Env["OUTBOX_PREFIX"]+suffix)
		}
	})
	return s
}

func get(t *testing.T, url string) (status int, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(b)
}

// awaitStatus polls url until it returns the wanted status.
func awaitStatus(t *testing.T, url string, want int) {
	t.Helper()
	await.NoError(t, fmt.Sprint("status ", want, " from ", url), func(context.Context) error {
		if status, body := get(t, url); status != want {
			return fmt.Errorf("got %d: %s", status, body)
		}
		return nil
	})
}

// metricsOf returns a function that scrapes a relay.
func metricsOf(t *testing.T, base string) func() string {
	return func() string { _, body := get(t, base+"/metrics"); return body }
}

// serving runs a relay that discards messages and serves HTTP, and returns its URL.
func serving(t *testing.T, s *cmdtest.Shell, args ...string) (base string, log *cmdtest.Buffer, stop func()) {
	t.Helper()
	if !slices.Contains(args, "--config") {
		args = append(args, "--publish", "discard:")
	}
	p := s.Go(append([]string{"relay"}, args...)...)
	p.Logs("address=")
	stop = sync.OnceFunc(func() {
		if r := p.Stop(); r.Code != cli.ExitOK {
			t.Errorf("the relay ended with %v, want exit code 0", r)
		}
	})
	t.Cleanup(stop)
	return "http://127.0.0.1:" + regexp.MustCompile(`address=\S*:(\d+)`).FindStringSubmatch(p.Err.String())[1], &p.Err, stop
}

var program = commands.Program()

func TestMain(m *testing.M) {
	if os.Getenv(cmdtest.MainVariable) != "" {
		main()
	}
	cmdtest.InProcess = func(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer, getenv func(string) string, args []string) int {
		return program.Run(ctx, &cli.Process{Stdin: stdin, Stdout: stdout, Stderr: stderr, Getenv: getenv}, args)
	}
	os.Exit(optin.Main(m))
}

// openDB opens a database until the test ends.
func openDB(tb testing.TB, dsn string) *sql.DB {
	tb.Helper()
	_, db, err := database.Reopen(dsn)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = db.Close() })
	return db
}

// execOn runs statements on a database. It also works in a test's clean-up.
func execOn(t *testing.T, dsn string, statements ...string) {
	t.Helper()
	db := openDB(t, dsn)
	defer db.Close()
	for _, statement := range statements {
		if _, err := db.ExecContext(context.Background(), statement); err != nil {
			t.Fatalf("%v\n%s", err, statement)
		}
	}
}

// execSQL runs statements on the shell's database.
func execSQL(s *cmdtest.Shell, statements ...string) {
	s.T.Helper()
	execOn(s.T, s.Env["OUTBOX_DSN"], statements...)
}

// fileOf returns the path of the shell's SQLite database.
func fileOf(s *cmdtest.Shell) string { return strings.TrimPrefix(s.Env["OUTBOX_DSN"], "sqlite:") }

// shows checks that text contains all of want.
func shows(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("%q is missing from:\n%s", w, text)
		}
	}
}

// hides checks that text contains none of unwanted.
func hides(t *testing.T, text string, unwanted ...string) {
	t.Helper()
	for _, u := range unwanted {
		if strings.Contains(text, u) {
			t.Errorf("%q must not be in:\n%s", u, text)
		}
	}
}

// prints runs a command that must succeed, and whose standard output must be exactly the line want.
func prints(s *cmdtest.Shell, command, want string) {
	s.T.Helper()
	if out := s.OK("", strings.Fields(command)...); out != want+"\n" {
		s.T.Errorf("outbox %s printed %q, want the line %q", command, out, want)
	}
}

// printsJSON is like prints, but adds --json and compares the values.
func printsJSON(s *cmdtest.Shell, command, want string) {
	s.T.Helper()
	if out := s.OK("", strings.Fields(command+" --json")...); !sameJSON(s.T, out, want) {
		s.T.Errorf("outbox %s printed %s, want %s", command, out, want)
	}
}

func sameJSON(t *testing.T, a, b string) bool {
	t.Helper()
	var x, y any
	if err := json.Unmarshal([]byte(a), &x); err != nil {
		t.Fatalf("%v in %q", err, a)
	}
	if err := json.Unmarshal([]byte(b), &y); err != nil {
		t.Fatalf("%v in %q", err, b)
	}
	return fmt.Sprint(x) == fmt.Sprint(y)
}

// hangsUp returns the address of a listener that closes every connection.
func hangsUp(t *testing.T) string { return storetest.Listen(t, func(net.Conn) {}) }

// silentDSN returns the DSN of a PostgreSQL server that accepts connections but never answers.
func silentDSN(t *testing.T) string {
	return "postgres://app:hunter2@" + storetest.Listen(t, func(net.Conn) { <-t.Context().Done() }) + "/shop?sslmode=disable"
}

// saveShop replaces dir/shop.yaml atomically.
func saveShop(t *testing.T, dir, text string) string {
	t.Helper()
	return cmdtest.WriteFile(t, filepath.Join(dir, "shop.yaml"), text)
}
