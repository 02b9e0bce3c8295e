package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestMistakes(t *testing.T) {
	s := cmdtest.New(t)
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{"stats"}, `unknown command "stats", did you mean "status"?`},
		{[]string{"enqeue"}, `did you mean "enqueue"?`},
		{[]string{"repl"}, `did you mean "replay"?`},
		{[]string{"--dsn", "sqlite:x", "status"}, "flags go after the command"},
		{[]string{"relay", "--until-emtpy"}, `flag is not known: --until-emtpy, did you mean "--until-empty"?`},
		{[]string{"status", "--jso"}, `did you mean "--json"?`},
		{[]string{"frobnicate"}, "unknown command \"frobnicate\"\n"},
		{[]string{"postgres://app:secret@db/shop"}, "unknown command (not shown"},
		{[]string{"status", "postgres://app:secret@db/shop"}, "unexpected argument (not shown"},
		{[]string{"status", "now"}, `unexpected argument "now"`},
		{[]string{"status", "--jsn"}, "flag is not known: --jsn"},
		{[]string{"status", "--lanes", "many"}, "for flag --lanes: give a number from 1 to 1024"},
		{[]string{"status", "--lanes", "0"}, "for flag --lanes"},
		{[]string{"status", "--dsn"}, "flag needs an argument: --dsn"},
		{[]string{"parked", "--after", "x"}, `invalid value "x" for flag --after: give a number`},
		{[]string{"parked", "--limit", "99999999999999999999"}, "for flag --limit: the number is too large"},
		{[]string{"status", "--dsn", ""}, "for flag --dsn: it is empty"},
	} {
		text := s.Fails(cli.ExitUsage, "", test.args, test.want)
		hides(t, text, "secret")
	}
}

func TestDSN(t *testing.T) {
	for _, test := range []struct {
		dsn  string
		code int
		want string
	}{
		{"", cli.ExitUsage, "set OUTBOX_DSN"},
		{"app:secret@db", cli.ExitUsage, "does not begin with a scheme"},
		{"secret", cli.ExitUsage, "dsn has no scheme"},
		{"orders.db", cli.ExitUsage, "write a file as sqlite:"},
		{"mysql://app:secret@db:port/shop", cli.ExitUsage, "dsn cannot be parsed"},
		{"MariaDB://app:sec%ret@db/secret", cli.ExitUsage, "dsn cannot be parsed"},
		{"sqlserver://app:secret@db:port", cli.ExitUsage, "dsn cannot be parsed"},
		{"sqlserver://app:secret@127.0.0.1:1?database=x&dial+timeout=2", cli.ExitFailed, ""},
		{"oracle://app:secret@db:port/x", cli.ExitUsage, "dsn cannot be parsed"},
		{"oracle://app:secret@127.0.0.1:1/x", cli.ExitFailed, ""},
		{"postgres://app:secret@db:port/x", cli.ExitUsage, "dsn cannot be parsed"},
		{"postgres://app:sec%ret@db/secret", cli.ExitUsage, "dsn cannot be parsed"},
		{"postgres://app:secret@127.0.0.1:1/shop?sslmode=disable", cli.ExitFailed, ""},
		{"sqlite:", cli.ExitUsage, "path is empty"},
		{"sqlite:/no/such/secret/folder/o.db", cli.ExitFailed, ""},
		{"sqlite::memory:", cli.ExitUsage, "is gone"},
	} {
		t.Run(test.dsn, func(t *testing.T) {
			s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": test.dsn})
			for _, args := range [][]string{{"migrate"}, {"status"}, {"relay", "--publish", "discard:"}, {"enqueue"}} {
				if strings.HasPrefix(test.dsn, "sqlite") && args[0] != "migrate" {
					continue
				}
				text := s.Fails(test.code, "", args, test.want)
				if strings.Contains(text, "secret") && !strings.Contains(test.dsn, "folder") {
					t.Errorf("%v shows the password: %s", args, text)
				}
			}
			delete(s.Env, "OUTBOX_DSN")
			s.Fails(test.code, "", []string{"migrate", "--dsn", test.dsn}, test.want)
		})
	}
}

// The error for an invalid flag value says what a valid value looks like.
func TestFlagValues(t *testing.T) {
	s := cmdtest.New(t)
	for args, want := range map[string]string{
		"health --max-age 5":        "invalid value \"5\" for flag --max-age: give a duration, for example 500ms or 15s",
		"conformance --patience 5":  "for flag --patience: give a duration",
		"conformance --seed x":      "for flag --seed: give a number",
		"bench --rounds for -seed:": "for flag --rounds: give a number",
	} {
		s.Fails(cli.ExitUsage, "", strings.SplitN(args, " ", 3), want)
	}
}

func TestTargetFromEnvironment(t *testing.T) {
	s := cmdtest.New(t)
	s.Env["OUTBOX_PREFIX"], s.Env["OUTBOX_LANES"] = "from_env", "5"
	if out := s.OK("", "migrate"); !strings.Contains(out, "5 lanes") {
		t.Errorf("migrate says %q, want 5 lanes", out)
	}
	if out := s.OK("", "status"); !strings.Contains(out, "prefix from_env, 5 lanes") {
		t.Errorf("status says %q, want prefix from_env and 5 lanes", out)
	}
	s.Fails(cli.ExitFailed, "", []string{"status", "--prefix", "other"}, "outbox migrate")
	s.Env["OUTBOX_LANES"] = "-1"
	s.Fails(cli.ExitUsage, "", []string{"status"}, "OUTBOX_LANES: give a number")
	s.OK("", "status", "--lanes", "5") // the flag wins
}

func TestMigrate(t *testing.T) {
	s := cmdtest.New(t)
	out := s.OK("", "migrate", "--lanes", "4", "--json")
	file, err := filepath.EvalSymlinks(fileOf(s))
	if err != nil {
		t.Fatal(err)
	}
	if !sameJSON(t, out, fmt.Sprintf(`{"schema":%q,"prefix":"outbox","applied":[1,2,3,4,5,6,7],"version":7,"lanes":4,"repaired":[],"warnings":[]}`, file)) {
		t.Errorf("migrate says %s, want versions 1 to 7 applied and 4 lanes", out)
	}
	// The number of lanes comes from the database.
	if out := s.OK("", "migrate"); !strings.Contains(out, "version 7, 4 lanes: up to date already\nthe tables are in "+file) {
		t.Errorf("a second migrate says %s, want that the schema is up to date and where the tables are", out)
	}
	if n := s.Status("lanes"); n != 4 {
		t.Errorf("%d lanes, want 4", n)
	}
	if out := s.OK("", "status", "--lanes", "8"); !strings.Contains(out, "the schema has 4 lanes and lanes is set to 8: set it to 4") {
		t.Errorf("status with another number of lanes says %s, want advice to set lanes to 4", out)
	}
	s.Fails(cli.ExitFailed, "", []string{"migrate", "--lanes", "8"}, "4 lanes")
	s.Fails(cli.ExitFailed, "", []string{"relay", "--publish", "discard:", "--lanes", "8"}, "4 lanes")
	s.Fails(cli.ExitUsage, "", []string{"migrate", "--schema", "other"}, "schema")
}

func TestNoDatabaseFile(t *testing.T) {
	s := cmdtest.New(t)
	for _, args := range [][]string{
		{"status"},
		{"enqueue"},
		{"relay", "--publish", "discard:"},
		{"health"},
		{"parked"},
		{"requeue", "--all"},
		{"discard", "--all"},
		{"replay", "--all"},
		{"purge", "--older-than", "1h"},
		{"subscribers", "--enable"},
	} {
		s.Fails(cli.ExitFailed, "", args, "does not exist", "outbox migrate")
	}
	path := fileOf(s)
	if _, err := os.Stat(path); err == nil {
		t.Error("a read-only command created a database file")
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.Fails(cli.ExitFailed, "", []string{"status"}, "do not exist", "outbox migrate")
	s.Fails(cli.ExitFailed, "", []string{"enqueue"}, "do not exist", "outbox migrate")
}

func TestSchema(t *testing.T) {
	s := cmdtest.With(t, map[string]string{})
	text := s.OK("", "schema", "--engine", "postgres", "--schema", `Odd "x"`, "--prefix", "order", "--lanes", "7")
	shows(t, text, `"Odd ""x"""."order_parked"`, "CREATE TABLE", "7")
	var steps []struct {
		Version   int
		Name, SQL string
	}
	if err := json.Unmarshal([]byte(s.OK("", "schema", "--dsn", "sqlite:never-made.db", "--json")), &steps); err != nil || len(steps) == 0 || !strings.Contains(steps[0].SQL, `"outbox"`) {
		t.Errorf("schema --json gave the error %v and the steps %v, want a first step with the table outbox", err, steps)
	}
	newest := steps[len(steps)-1]
	if text := s.OK("", "schema", "--engine", "sqlite", "--from", fmt.Sprint(newest.Version-1)); !strings.HasSuffix(strings.TrimSpace(text), strings.TrimSpace(newest.SQL)) ||
		strings.Contains(text, steps[0].Name) {
		t.Errorf("schema --from printed\n%s\nwant only the last step", text)
	}
	s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", "sqlite", "--from", "99"}, "give a version from 0 to")
	if _, err := os.Stat("never-made.db"); err == nil {
		t.Error("outbox schema created a database file")
	}
	s.Fails(cli.ExitUsage, "", []string{"schema"}, "give --engine postgres, ")
	s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", "db2"}, `engine "db2" is unknown`)
	for _, engine := range []string{"mysql", "sqlserver", "oracle"} {
		shows(t, s.OK("", "schema", "--engine", engine), "CREATE TABLE")
	}
	s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", "postgres", "--prefix", strings.Repeat("x", 60)}, "prefix has 60 bytes")
}

func TestSchemaGrants(t *testing.T) {
	s := cmdtest.New(t)
	for _, engine := range []string{"postgres", "mysql"} {
		out := s.OK("", "schema", "--engine", engine, "--prefix", "mail", "--grants")
		shows(t, out, "mail", "TO outbox_producer;\n", "TO outbox_relay;\n", "TO outbox_operator;\n", "TO outbox_consumer;\n")
		if strings.ContainsAny(out, "{}") {
			t.Errorf("%s: a placeholder was left:\n%s", engine, out)
		}
	}
	s.Fails(2, "", []string{"schema", "--engine", "sqlite", "--grants"}, "no users")
}

func TestVersion(t *testing.T) {
	s := cmdtest.With(t, nil)
	if out := s.OK("", "version"); !strings.HasPrefix(out, "outbox ") || out != s.OK("", "--version") {
		t.Errorf("version says %q, want the program's name and the same text as --version", out)
	}
	var v map[string]string
	if err := json.Unmarshal([]byte(s.OK("", "version", "--json")), &v); err != nil || v["version"] == "" || v["go"] == "" {
		t.Errorf("version --json gave the error %v and the fields %v, want version and go", err, v)
	}
}

// TestManualHasEverything checks that docs/reference/cli.md covers all commands and flags.
func TestManualHasEverything(t *testing.T) {
	manual := cmdtest.ReadFile(t, filepath.Join("..", "..", "docs", "reference", "cli.md"))
	s := cmdtest.With(t, nil)
	for _, c := range program.All() {
		if !strings.Contains(manual, "| `"+c.Name+"` |") {
			t.Errorf("docs/reference/cli.md lacks the command %s", c.Name)
		}
		if c.Name == "conformance" || c.Name == "bench" || c.Name == "demo" {
			continue // the manual refers the reader to --help
		}
		for line := range strings.Lines(s.OK("", c.Name, "--help")) {
			name, isFlag := strings.CutPrefix(line, "  --")
			if !isFlag {
				continue
			}
			name, _, _ = strings.Cut(strings.TrimSpace(name), " ")
			if !strings.Contains(manual, "`--"+name+"`") {
				t.Errorf("docs/reference/cli.md lacks the flag --%s of %s", name, c.Name)
			}
		}
	}
}
