package main

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// marker is a string that every secret in these tests contains.
const marker = "hunter2-m4rk3r"

// reach holds the flags that each command needs before it connects to the database.
var reach = map[string][]string{
	"relay":       {"--publish", "discard:", "--log-level", "debug"},
	"find":        {"--id", someID},
	"show":        {"--id", someID},
	"requeue":     {"--all"},
	"discard":     {"--all"},
	"replay":      {"--all"},
	"purge":       {"--older-than", "1h"},
	"conformance": {"--scenario", "^Enqueue/CommitIsFound$", "--short"},
	"bench":       {"--scale", "tiny", "--only", "^enqueue$"},
	"demo":        {"--dsn", "env"},
	"completion":  {"bash"},
}

// quietOn runs every command with a DSN that contains the marker, and checks that no output shows the
// marker. It passes the DSN both in the environment and as a flag.
func quietOn(t *testing.T, dsn string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if !strings.Contains(dsn, marker) {
		t.Fatal("the DSN lacks the marker")
	}
	failed := 0
	for _, c := range program.All() {
		for _, given := range []string{"environment", "flag"} {
			s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": dsn})
			args := append([]string{c.Name}, reach[c.Name]...)
			if fs, _ := c.Flags(); given == "flag" && fs.Lookup("dsn") != nil {
				s.Env = nil
				args = append(args, "--dsn", dsn)
			}
			r := s.RunUntil(ctx, strings.NewReader(order), args...)
			if strings.Contains(r.Out+r.Err, marker) {
				t.Errorf("outbox %s shows the secret given by %s: %v", c.Name, given, r)
			}
			if r.Code != cli.ExitOK {
				failed++
			}
		}
	}
	if failed < 20 { // the test proves nothing unless the commands fail
		t.Errorf("%d commands failed, want at least 20", failed)
	}
}

// TestNoSecretIsShown runs every command with malformed, unreachable and refused DSNs.
func TestNoSecretIsShown(t *testing.T) {
	for name, dsn := range map[string]string{
		"NoScheme":          "app:" + marker + "@db/shop",
		"UnknownScheme":     "db2://app:" + marker + "@db/shop",
		"PostgresClosed":    "postgres://app:" + marker + "@127.0.0.1:1/shop",
		"PostgresPort":      "postgres://app:" + marker + "@127.0.0.1:port/shop",
		"PostgresEscape":    "postgres://app:%zz" + marker + "@127.0.0.1:1/shop",
		"PostgresOption":    "postgres://app@127.0.0.1:1/shop?password=" + marker,
		"PostgresSSL":       "postgres://app:" + marker + "@127.0.0.1:1/shop?sslmode=" + marker,
		"MySQLClosed":       "mysql://app:" + marker + "@127.0.0.1:1/shop",
		"MySQLPort":         "mysql://app:" + marker + "@127.0.0.1:port/shop",
		"MySQLOption":       "mysql://app:" + marker + "@127.0.0.1:1/shop?timeout=" + marker,
		"MariaDBClosed":     "mariadb://app:" + marker + "@127.0.0.1:1/shop",
		"SQLServerClosed":   "sqlserver://app:" + marker + "@127.0.0.1:1?database=shop&dial+timeout=1",
		"SQLServerPort":     "sqlserver://app:" + marker + "@127.0.0.1:port?database=shop",
		"SQLServerPassword": "sqlserver://app@127.0.0.1:1?password=" + marker + "&dial+timeout=1",
		"MySQLNoAddress":    "app:" + marker + "@/shop?dial_address=127.0.0.1:1",
		"PairsNoEngine":     "user=app password=" + marker,
		"PairsClosed":       "host=127.0.0.1 port=1 user=app password=" + marker,
		"PairsEmptyUser":    "host=127.0.0.1 port=1 user= password=" + marker,
		"PairsSpace":        "host=127.0.0.1 port=1 password=a " + marker + " user=app",
		"PairsOpenQuote":    "host=127.0.0.1 port=1 password='a " + marker,
		"SemicolonsClosed":  "server=127.0.0.1,1;user id=app;dial timeout=1;password=" + marker,
		"SemicolonsTorn":    "server=127.0.0.1,1;user id=app;password=a;" + marker,
		"SemicolonsMissing": "user id=app;dial timeout=1;server=127.0.0.1 password=" + marker,
		"BracesOpen":        "odbc:server=127.0.0.1;port=1;password={" + marker,
		"OracleClosed":      "oracle://app:" + marker + "@127.0.0.1:1/shop",
		"OraclePort":        "oracle://app:" + marker + "@127.0.0.1:port/shop",
	} {
		t.Run(name, func(t *testing.T) {
			level.LongUnless(t, slices.Contains([]string{"NoScheme", "PostgresClosed", "MySQLOption", "SQLServerPassword", "PairsOpenQuote", "OraclePort"}, name))
			t.Parallel()
			quietOn(t, dsn)
		})
	}
	for engine, user := range map[string]string{
		"postgres": "ROLE outbox_marked LOGIN PASSWORD '" + marker + "'",
		"mysql":    "USER outbox_marked IDENTIFIED BY '" + marker + "'",
		"mariadb":  "USER outbox_marked IDENTIFIED BY '" + marker + "'",
	} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				kind, _, _ := strings.Cut(user, " ")
				execOn(t, server.DSN, "DROP "+kind+" IF EXISTS outbox_marked")
				execOn(t, server.DSN, "CREATE "+user)
				t.Cleanup(func() { execOn(t, server.DSN, "DROP "+kind+" outbox_marked") })
				u := serverURL(t, server)
				u.User = url.UserPassword("nobody", marker)
				t.Run(server.Version+"/WrongUser", func(t *testing.T) { quietOn(t, u.String()) })
				u.User = url.UserPassword("outbox_marked", marker+"x")
				t.Run(server.Version+"/WrongPassword", func(t *testing.T) { quietOn(t, u.String()) })
				u.User, u.Path = url.UserPassword("outbox_marked", marker), "/no_such_database"
				t.Run(server.Version+"/WrongDatabase", func(t *testing.T) { quietOn(t, u.String()) })
			}
		})
	}
}

// TestNoPayloadIsLogged makes publishes fail at debug level, with the marker in payload, header
// and URL.
func TestMisplacedDSNIsNotShown(t *testing.T) {
	s := cmdtest.New(t)
	for _, dsn := range []string{"postgres://app:hunter2@db/shop", "host=db password=hunter2", `server=db;Pwd="hunter2" for flag -x`} {
		for _, args := range [][]string{{"status", "--lanes", dsn}, {"relay", "--workers", dsn}, {"status", "--json=" + dsn}} {
			if said := s.Fails(cli.ExitUsage, "", args, "invalid"); strings.Contains(said, "hunter2") {
				t.Errorf("%s shows the password: %s", args[1], said)
			}
		}
	}
}

func TestNoPayloadIsLogged(t *testing.T) {
	for _, publish := range []string{
		"nats://app:" + marker + "@127.0.0.1:1", "nats://" + marker + "@127.0.0.1:1",
		"kafka://app:" + marker + "@127.0.0.1:1/?sasl=plain&tls=false",
		"redis://app:" + marker + "@127.0.0.1:1", "rediss://:" + marker + "@127.0.0.1:1/0",
		"amqp://app:" + marker + "@127.0.0.1:1/" + marker, "http://app:" + marker + "@127.0.0.1:1/" + marker + "?token=" + marker + "#allow=127.0.0.1",
		"https://127.0.0.1:1/" + marker,
	} {
		scheme, _, _ := strings.Cut(publish, ":")
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			s, address := cmdtest.Migrated(t), hangsUp(t)
			s.OK(`{"topic":"orders","key":"`+marker+`","type":"order.placed","data":{"card":"`+marker+`"},"headers":{"token":"`+marker+`"}}`+"\n", "enqueue")
			p := s.Go("relay", "--publish", strings.Replace(publish, "127.0.0.1:1", address, 1), "--log-level", "debug",
				"--breaker-min", "1ms", "--retry-min", "1ms", "--publish-timeout", "2s", "--grace", "1s")
			failure := regexp.MustCompile("circuit breaker opened for the destination|message failed|message is dead")
			p.Await("a failure", func() bool { return failure.MatchString(p.Err.String()) || p.Ended() && p.Wait().Code == cli.ExitUsage })
			if r := p.Stop(); strings.Contains(r.Out+r.Err, marker) {
				t.Errorf("the output shows the secret: %v", r)
			}
		})
	}
}

// TestProcessListShowsNoSecret checks the process list while a command runs child relays.
func TestProcessListShowsNoSecret(t *testing.T) {
	level.Long(t, "runs scenarios of the conformance suite")
	if runtime.GOOS != "linux" {
		t.Skip("there is no /proc")
	}
	s := cmdtest.New(t)
	s.Env["OUTBOX_DSN"] = "sqlite:" + filepath.Join(t.TempDir(), marker+".db")
	p := s.Start(nil, nil, "conformance", "--short", "--scenario", "^Relay/KilledRelayIsTakenOver$")
	children, strangers := map[string]bool{}, map[string]bool{}
	for ; !p.Ended(); time.Sleep(5 * time.Millisecond) {
		processes, err := filepath.Glob("/proc/[0-9]*")
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range processes {
			if strangers[path] {
				continue
			}
			args, err := os.ReadFile(filepath.Join(path, "cmdline"))
			if err != nil {
				continue // the process has ended
			}
			if strings.Contains(string(args), marker) {
				t.Fatalf("the process list shows the secret: %q", strings.Split(string(args), "\x00"))
			}
			if status, err := os.ReadFile(filepath.Join(path, "stat")); err == nil {
				_, rest, _ := strings.Cut(string(status), ") ")
				if fields := strings.Fields(rest); len(fields) > 1 && fields[1] == strconv.Itoa(p.Process.Pid) {
					children[path] = true
				} else {
					strangers[path] = true // do not check this process again
				}
			}
		}
	}
	if code := p.Wait().Code; code != cli.ExitOK || len(children) < 2 {
		t.Errorf("the command ended with code %d after %d child processes, want 0 and at least 2:\n%s%s", code, len(children), p.Out.String(), p.Err.String())
	}
	hides(t, p.Out.String()+p.Err.String(), marker)
}

// An unescaped character can end a password early, so that the rest is parsed as a host, path or
// option. No error may show that rest.
func TestUnescapedPasswordIsNotShown(t *testing.T) {
	try := func(t *testing.T, url string, s *cmdtest.Shell, args ...string) cmdtest.Result {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r := s.RunUntil(ctx, nil, args...)
		if strings.Contains(r.Out+r.Err, marker) {
			t.Errorf("%s: the output shows part of the password: %v", url, r)
		}
		return r
	}
	address := hangsUp(t)
	passwords := func(char string) []string {
		return []string{"x" + char + marker, marker + char + "x", char + marker + char + marker}
	}
	for char := range strings.SplitSeq("@ / # ? : % & = + \\ [ ] ; , ' \" `", " ") {
		t.Run(char, func(t *testing.T) {
			level.LongUnless(t, strings.ContainsAny(char, "@/#?%"))
			t.Parallel()
			s := cmdtest.Migrated(t)
			for _, password := range passwords(char) {
				for _, scheme := range []string{"postgres", "postgresql", "mysql", "mariadb", "sqlserver", "oracle"} {
					url := scheme + "://app:" + password + "@" + address + "/shop"
					if scheme == "sqlserver" {
						url += "?dial+timeout=1"
					}
					if r := try(t, url, cmdtest.With(t, map[string]string{"OUTBOX_DSN": url}), "status"); r.Code == cli.ExitOK {
						t.Errorf("status succeeded on %s, want an error", url)
					}
				}
				for _, scheme := range []string{"nats", "tls", "kafka", "redis", "rediss", "amqp", "amqps", "http", "https"} {
					url := scheme + "://app:" + password + "@" + address + "/shop"
					s.Env["OUTBOX_PUBLISH"] = url
					try(t, url, s, "relay", "--until-empty") // the outbox is empty, so nothing is published
				}
			}
		})
	}
}
