package main

import (
	"maps"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

var enginesWithGrants = []string{"postgres", "mysql", "sqlserver", "oracle"}

func grantsLine(engine string, flags ...string) []string {
	return append([]string{"schema", "--grants", "--engine", engine}, flags...)
}

func TestPlainGrants(t *testing.T) {
	s := cmdtest.With(t, nil)
	for _, engine := range enginesWithGrants {
		plain := s.OK("", grantsLine(engine, "--schema", "shop", "--plain")...)
		for line := range strings.Lines(plain) {
			if line != "\n" && !strings.HasPrefix(line, "--") && !strings.HasPrefix(line, "GRANT ") {
				t.Errorf("%s: %q is no GRANT statement", engine, line)
			}
		}
		rest, ok := strings.CutPrefix(s.OK("", grantsLine(engine, "--schema", "shop")...), plain)
		if !ok || strings.Contains(rest, "\nGRANT ") {
			t.Errorf("%s: the plain grants differ from the others:\n%s", engine, rest)
		}
	}
	// Users of Citus pass no flag.
	shows(t, s.OK("", grantsLine("postgres")...), "pg_dist_partition", "citus.enable_ddl_propagation")
}

func TestRoleNames(t *testing.T) {
	s := cmdtest.With(t, nil)
	for _, c := range []struct {
		engine, name string
		want         []string
	}{
		{"postgres", "Orders-API@shop.iam", []string{`ON "outbox_relay" TO "Orders-API@shop.iam";`}},
		{"postgres", "{ready}", []string{`TO "{ready}";`, `TO "{ready}"',`}},
		{"mysql", "app", []string{"TO `app`;", "TO `app`\"\n"}},
		{"mysql", "ann@example.com@10.%", []string{"TO `ann@example.com`@`10.%`;"}},
		{"sqlserver", `SHOP\a]b`, []string{`TO [SHOP\a]]b];`}},
		{"oracle", "app", []string{`TO "APP";`}},
		{"oracle", "o'neil", []string{`TO "o'neil";`, `TO "o''neil"';`}},
	} {
		script := s.OK("", grantsLine(c.engine, "--role", c.name)...)
		shows(t, script, c.want...)
		hides(t, script, "TO outbox_")
	}
	shows(t, s.OK("", grantsLine("postgres", "--schema", "s", "--relay-role", "r", "--role", "app")...), `SCHEMA "s" TO "app", "r";`)
	shows(t, s.OK("", grantsLine("postgres", "--schema", "s", "--producer-role", "p", "--consumer-role", "c")...),
		`SCHEMA "s" TO "p", outbox_relay, outbox_operator, "c";`)
}

func TestBadRoleNames(t *testing.T) {
	s := cmdtest.With(t, nil)
	refuses := func(engine, name, want string) {
		t.Helper()
		s.Fails(cli.ExitUsage, "", grantsLine(engine, "--role", name), "role name", want)
	}
	for _, engine := range enginesWithGrants {
		for name, want := range map[string]string{
			"": "empty", "a;\nb": "printable", "a\xff": "UTF-8", "app ": "space", "Public": "every user",
			"'app'@'%'": "without quotes", `a"b`: `contain "`, "${USER}": "contain ${", strings.Repeat("a", 129): "longer",
		} {
			refuses(engine, name, want)
		}
	}
	refuses("postgres", strings.Repeat("a", 64), "63 bytes")
	refuses("postgres", `a\b`, `contain \`)
	refuses("mysql", `a\b`, `contain \`)
	refuses("mysql", "@localhost", "user that is empty")
	refuses("mysql", "app@", "host that is empty")
	refuses("sqlserver", "$(USER)", "contain $(")
	refuses("oracle", "r&d", "contain &")
	s.Says(cli.ExitUsage, "schema --engine postgres --role app", "need --grants")
	s.Says(cli.ExitUsage, "schema --engine postgres --grants --role a --role b", "--role is given twice")
}

// applyScript runs the statements of a script in one session.
func applyScript(s *cmdtest.Shell, script string) {
	s.T.Helper()
	db := openDB(s.T, s.Env["OUTBOX_DSN"])
	defer db.Close()
	db.SetMaxOpenConns(1)
	for _, statement := range sqlstore.Statements(script, strings.TrimSpace) {
		if _, err := db.ExecContext(s.T.Context(), statement); err != nil {
			s.T.Fatalf("%s: %v", statement, err)
		}
	}
}

// newLogin creates a user without privileges. It returns the user's shell and the value for --role.
func newLogin(owner *cmdtest.Shell, engine, suffix string) (s *cmdtest.Shell, role string) {
	owner.T.Helper()
	name := owner.Env["OUTBOX_PREFIX"] + suffix
	s = cmdtest.With(owner.T, maps.Clone(owner.Env))
	s.Env["OUTBOX_DSN"] = dsns.WithUser(owner.Env["OUTBOX_DSN"], name, marker)
	if engine == "postgres" {
		quoted := `"` + name + `"`
		execSQL(owner, "CREATE ROLE "+quoted+" LOGIN PASSWORD '"+marker+"'")
		owner.T.Cleanup(func() { execSQL(owner, "DROP OWNED BY "+quoted, "DROP ROLE "+quoted) })
		return s, name
	}
	quoted := "`" + strings.ReplaceAll(name, "`", "``") + "`"
	execSQL(owner, "CREATE USER "+quoted+" IDENTIFIED BY '"+marker+"'")
	owner.T.Cleanup(func() { execSQL(owner, "DROP USER "+quoted) })
	return s, name + "@%"
}

const oddLogin = " o'n$$%s`;{lane}"

func TestGrantsToLogins(t *testing.T) {
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				checkGrantsToLogins(onServer(t, server), engine)
			}
		})
	}
}

func checkGrantsToLogins(owner *cmdtest.Shell, engine string) {
	const message = `{"topic":"t","type":"t"}`
	service, serviceRole := newLogin(owner, engine, "-API@shop.iam")
	applyScript(owner, owner.OK("", "schema", "--grants", "--plain", "--role", serviceRole))
	service.OK(message, "enqueue")
	if got := service.Deliver(); len(got) != 1 {
		owner.T.Errorf("delivered %+v, want one message", got)
	}
	service.OK("", "audit")

	prefix := owner.Env["OUTBOX_PREFIX"]
	const id = "'0190a3a0-0000-7000-8000-000000000000'"
	cancel := "CALL " + prefix + "_cancel(" + id + ", @canceled)"
	if engine == "postgres" {
		execSQL(owner, "REVOKE ALL ON FUNCTION "+prefix+"_cancel FROM PUBLIC")
		cancel = "SELECT " + prefix + "_cancel(" + id + ")"
	}
	producer, producerRole := newLogin(owner, engine, oddLogin)
	applyScript(owner, owner.OK("", "schema", "--grants", "--role", serviceRole, "--producer-role", producerRole))
	producer.OK(message, "enqueue")
	execSQL(producer, cancel)
	producer.Says(cli.ExitFailed, "audit", "denied")
}

// TestCitusGrantsToLogin runs the block for Citus on PostgreSQL, by making its condition true.
func TestCitusGrantsToLogin(t *testing.T) {
	for _, server := range optin.Servers(t, "postgres") {
		owner := onServer(t, server)
		s, role := newLogin(owner, "postgres", oddLogin)
		applyScript(owner, strings.Replace(owner.OK("", "schema", "--grants", "--role", role), "pg_dist_partition", "pg_class", 1))
		for _, sequence := range []string{"_parked_pos_seq", "_done_pos_seq"} {
			execSQL(s, "SELECT nextval('"+owner.Env["OUTBOX_PREFIX"]+sequence+"')")
		}
	}
}

// TestGrantsCreateNoUser goes on after errors, as an interactive client does.
func TestGrantsCreateNoUser(t *testing.T) {
	for _, server := range optin.Servers(t, "mariadb") {
		owner := onServer(t, server)
		name := owner.Env["OUTBOX_PREFIX"]
		db := openDB(t, server.DSN)
		t.Cleanup(func() { _ = db.Close() })
		db.SetMaxOpenConns(1)
		for _, statement := range sqlstore.Statements(owner.OK("", "schema", "--grants", "--role", name), strings.TrimSpace) {
			_, _ = db.ExecContext(t.Context(), statement)
		}
		if _, err := db.ExecContext(t.Context(), "DROP USER "+name); err == nil {
			t.Error("the grants have created the missing user")
		}
	}
}
