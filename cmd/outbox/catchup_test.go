package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
)

// A gap is a consumer that has missed some of its producer's messages. It has the first message of the keys a and b, and
// the third of a. It lacks the second of both, and the first of c.
type gap struct {
	t                  *testing.T
	producer, consumer *cmdtest.Shell
	// operator has another outbox in its environment.
	operator *cmdtest.Shell
}

// optionsOf returns the shell's outbox as a DSN with options.
func optionsOf(s *cmdtest.Shell) string {
	if prefix := s.Env["OUTBOX_PREFIX"]; prefix != "" {
		return s.Env["OUTBOX_DSN"] + "#prefix=" + prefix
	}
	return s.Env["OUTBOX_DSN"]
}

// newBilling returns an empty outbox with the prefix billing.
func newBilling(t *testing.T) *cmdtest.Shell {
	t.Helper()
	return cmdtest.MigratedAs(t, "billing")
}

// enqueueStates enqueues a message for each state, such as a2. Its key is the state without the last character.
func enqueueStates(s *cmdtest.Shell, topic string, states ...string) {
	s.T.Helper()
	var in strings.Builder
	for _, state := range states {
		line, err := json.Marshal(map[string]string{"topic": topic, "type": "changed", "key": state[:len(state)-1], "data": state})
		if err != nil {
			s.T.Fatal(err)
		}
		fmt.Fprintf(&in, "%s\n", line)
	}
	s.OK(in.String(), "enqueue")
}

func newGap(t *testing.T, producer, consumer *cmdtest.Shell, topic string) *gap {
	t.Helper()
	g := &gap{t, producer, consumer, cmdtest.With(t, map[string]string{"OUTBOX_DSN": "sqlite:none/none.db", "OUTBOX_PREFIX": "none"})}
	elsewhere := newBilling(t)
	g.send(consumer, topic, "a1", "b1")
	enqueueStates(producer, "mails", "m1")
	g.send(elsewhere, topic, "a2", "b2", "c1")
	g.send(consumer, topic, "a3")
	return g
}

func (g *gap) send(to *cmdtest.Shell, topic string, states ...string) {
	g.t.Helper()
	enqueueStates(g.producer, topic, states...)
	g.producer.OK("", "relay", "--until-empty", "--publish", optionsOf(to))
}

// line returns a command line for the two DSNs.
func (g *gap) line(command string, more ...string) []string {
	return append([]string{command, "--from", optionsOf(g.producer), "--to", optionsOf(g.consumer), "--topic", "orders", "--since", "1h"}, more...)
}

// ends runs a command that must exit with code, and checks its standard output.
func ends(s *cmdtest.Shell, code int, args []string, want ...string) cmdtest.Result {
	s.T.Helper()
	r := s.Run(nil, args...)
	if r.Code != code {
		s.T.Fatalf("outbox %s ended with %v, want exit code %d", args[0], r, code)
	}
	shows(s.T, r.Out, want...)
	return r
}

// handles delivers the consumer's messages, and compares their states, ordered by key.
func (g *gap) handles(want string) {
	g.t.Helper()
	events := g.consumer.Deliver()
	slices.SortStableFunc(events, func(a, b cmdtest.Event) int { return strings.Compare(a.Subject, b.Subject) })
	var states []string
	for _, e := range events {
		states = append(states, strings.Trim(string(e.Data), `"`))
	}
	if got := strings.Join(states, " "); got != want {
		g.t.Errorf("the consumer handles %q, want %q", got, want)
	}
}

// acrossEngines runs f with each engine as the producer and as the consumer. The other side is SQLite.
func acrossEngines(t *testing.T, f func(t *testing.T, g *gap)) {
	t.Helper()
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) { f(t, newGap(t, s, newBilling(t), "orders")) })
	t.Run("consumer", func(t *testing.T) {
		onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) { f(t, newGap(t, cmdtest.Migrated(t), s, "orders")) })
	})
}

func TestCatchUp(t *testing.T) {
	t.Parallel()
	acrossEngines(t, func(t *testing.T, g *gap) {
		ends(g.operator, cli.ExitFinding, g.line("catch-up", "--dry-run"), "6 published since", "2 would be filled, 0 would be repeated, 1 would be left")
		g.handles("a1 a3 b1")
		g.consumer.Says(cli.ExitOK, "audit", "nothing is in the audit")

		r := ends(g.operator, cli.ExitFinding, g.line("catch-up", "--by", "jo", "--reason", "trimmed"), "KEY  MISSING\na    1\n", "2 filled, 0 repeated, 1 left", " --again")
		hides(t, r.Out+r.Err+g.consumer.Says(cli.ExitOK, "audit", "jo", "catch up", "--topic orders", "trimmed"), ":secret@")
		g.handles("b2 c1")

		ends(g.operator, cli.ExitOK, g.line("catch-up", "--again"), "1 filled, 1 repeated, 0 left")
		g.handles("a2 a3")
		ends(g.operator, cli.ExitOK, g.line("catch-up", "--again"), "0 filled, 0 repeated, 0 left")
		g.handles("")
		g.producer.Says(cli.ExitOK, "audit", "nothing is in the audit")
		if n := g.producer.Status("ready"); n != 0 {
			t.Errorf("%d messages wait at the producer, want none", n)
		}
	})
}

func TestCatchUpJSONAndPage(t *testing.T) {
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	r := ends(g.operator, cli.ExitFinding, g.line("catch-up", "--json"), `"repair": "outbox catch-up --from sqlite:`)
	var got map[string]any
	if err := json.Unmarshal([]byte(r.Out), &got); err != nil {
		t.Fatal(err)
	}
	delete(got, "repair")
	delete(got, "since")
	if want := "map[doubts:[] dry_run:false filled:2 left:1 left_keys:[map[key:a missing:1]] published:6 repeated:0]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
	g.consumer.Says(cli.ExitOK, "audit --json", `"action": "catch up"`, `"changed": 2`)
	g.consumer.Env["OUTBOX_UI_TOKEN"] = uitest.Token
	p := g.consumer.Go("ui", "--listen", "127.0.0.1:0")
	defer p.Stop()
	shows(t, pageText(t, pageURL(p)+"/audit"), "catch up", "--topic orders")
}

func TestCatchUpAfterAPurgeNeverSucceeds(t *testing.T) {
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	g.producer.OK("", "purge", "--older-than", "0")
	g.send(newBilling(t), "orders", "d1")
	ends(g.operator, exitNoVerdict, g.line("catch-up", "--dry-run"), "DOUBT: the producer has kept its messages only since")
	ends(g.operator, exitNoVerdict, g.line("catch-up", "--json"), `"filled": 1`, "kept its messages only since")
	g.handles("a1 a3 b1 d1")
}

// The printed command works from any folder, however the first one has named the outboxes.
func TestCatchUpPrintsItsRepair(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	platform.NeedsUnix(t, "a shell runs the commands")
	folder := filepath.Join(t.TempDir(), awkward+" %41")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(folder)
	cmdtest.WriteFile(t, "the shop.yaml", "outboxes:\n  orders: {dsn: 'sqlite:o.db', publish: none}\n  billing: {dsn: 'sqlite:b.db', prefix: billing, publish: none}\n")
	producer := cmdtest.With(t, map[string]string{"OUTBOX_DSN": "sqlite:o.db"})
	consumer := cmdtest.With(t, map[string]string{"OUTBOX_DSN": "sqlite:b.db", "OUTBOX_PREFIX": "billing"})
	producer.OK("", "migrate")
	consumer.OK("", "migrate")
	g := newGap(t, producer, consumer, awkward)
	before := cmdtest.ReadFile(t, "b.db") // its last connection has emptied the log
	for _, c := range []struct {
		env  map[string]string
		args []string
	}{
		{g.operator.Env, []string{"--from", "sqlite:o.db#source=/orders", "--to", "sqlite:b.db#prefix=billing"}},
		{consumer.Env, []string{"--from", "sqlite:o.db"}},
		{map[string]string{"OUTBOX_PRODUCER": "sqlite:o.db"}, []string{"--dsn", "sqlite:b.db", "--prefix", "billing"}},
		{g.operator.Env, []string{"--config", "the shop.yaml", "--from", "orders", "--to", "billing"}},
		{consumer.Env, []string{"--config", "the shop.yaml", "--from", "orders"}},
		{map[string]string{"OUTBOX_CONFIG": "the shop.yaml"}, []string{"--from", "sqlite:o.db", "--outbox", "billing"}},
	} {
		s := cmdtest.With(t, c.env)
		r := ends(s, cli.ExitFinding, append([]string{"catch-up", "--topic", awkward, "--since", "1h"}, c.args...))
		checkPrintable(t, "outbox catch-up", r.Out+r.Err)
		lines := suggested(inText, r.Out)
		if len(lines) != 1 {
			t.Fatalf("%q suggests %q, want one command", c.args, lines)
		}
		shows(t, paste(s, lines[0]), "1 filled, 1 repeated, 0 left")
		cmdtest.WriteFile(t, "b.db", before)
	}
}

func TestCatchUpBeforeTheFirstRun(t *testing.T) {
	t.Parallel()
	platform.NeedsUnix(t, "a shell runs the command")
	g := &gap{t, cmdtest.Migrated(t), newBilling(t), cmdtest.With(t, map[string]string{})}
	g.send(newBilling(t), "orders", "a1", "b1")
	execSQL(g.producer, "UPDATE outbox_done SET done_at = done_at - 600000000")
	g.send(g.consumer, "orders", "a2")
	report := fmt.Sprintf(`{"source":"queue","gate":"closed","since":%q}`, time.Now().Add(-5*time.Minute).Format(time.RFC3339))
	execSQL(g.consumer, "UPDATE billing_receiver SET report = '"+report+"'")

	g.operator.Fails(cli.ExitUsage, "", g.line("catch-up", "--again"), "2 of the missing messages", "give --since ", "--before-first-run")
	g.handles("a2")
	r := ends(g.operator, cli.ExitFinding, g.line("catch-up", "--before-first-run"), "1 filled")
	shows(t, paste(g.operator, suggested(inText, r.Out)[0]), "1 filled, 1 repeated")
	g.handles("a1 a2 b1")
	g.consumer.Says(cli.ExitOK, "audit --json", "--again --before-first-run")
}

func TestCatchUpHidesSecrets(t *testing.T) {
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	const key = "?_pragma=key(hunter2)"
	from, to := g.producer.Env["OUTBOX_DSN"]+key, g.consumer.Env["OUTBOX_DSN"]+key+"#prefix=billing"
	says := func(code int, from, to, want string) {
		t.Helper()
		r := ends(g.operator, code, []string{"catch-up", "--from", from, "--to", to, "--topic", "orders", "--since", "1h"})
		shows(t, r.Out+r.Err, want)
		hides(t, r.Out+r.Err, "hunter2", "`outbox catch-up --from")
	}
	says(cli.ExitFinding, from, to, "--again (fill in PRODUCER, CONSUMER)")
	hides(t, g.consumer.OK("", "audit", "--json"), "hunter2")
	down := "postgres://app:hunter2@" + hangsUp(t) + "/shop?sslmode=disable"
	says(cli.ExitFailed, down, to, "producer: ")
	says(cli.ExitFailed, from, down, "consumer: ")
	for _, wrong := range []string{"app:hunter2@db/shop", "hunter2@db", "orders/app:hunter2@db", down + "#hunter2=1", down + "#prefix=a&prefix=hunter2", down + "#source=%20hunter2"} {
		says(cli.ExitUsage, wrong, to, "producer: ")
		says(cli.ExitUsage, from, wrong, "consumer: ")
	}
}

func TestCatchUpRefuses(t *testing.T) {
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	s, from, to := cmdtest.With(t, nil), " --from "+optionsOf(g.producer), " --to "+optionsOf(g.consumer)
	const span = "catch-up --since 1h --topic orders"
	for line, want := range map[string]string{
		span + to:                                      "no producer",
		span + from:                                    "give --to",
		"catch-up --since 1h" + from + to:              "no topic",
		"catch-up --topic orders" + from + to:          "give --since",
		span + from + to + " --prefix billing":         "leave out",
		span + to + " --from orders":                   "--config",
		span + to + from + "?topics=orders":            "after a #",
		span + to + " --from " + optionsOf(g.consumer): "the consumer's own",
		span + " --from " + optionsOf(g.consumer) + " --to " + optionsOf(g.producer): "no consumer has run",
		"catch-up --topic orders --since 2999-01-01T00:00:00Z" + from + to:           "in the past",
	} {
		s.Says(cli.ExitUsage, line, want)
	}
	s.Says(cli.ExitFailed, span+from+" --to "+g.consumer.Env["OUTBOX_DSN"], "give #prefix=billing")
	missing := filepath.Join(t.TempDir(), "none.db")
	s.Says(cli.ExitFailed, span+to+" --from sqlite:"+missing, "producer: ")
	if _, err := os.Stat(missing); err == nil {
		t.Error("the command has created the producer's file")
	}
	shows(t, ends(s, cli.ExitOK, strings.Fields("catch-up --since 1h --topic refunds"+from+to)).Err, "nothing to check")
	g.handles("a1 a3 b1")
}

func TestCatchUpTakesTheShopFilesSettings(t *testing.T) {
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	g.send(newBilling(t), "orders", strings.Repeat("d", 200)+"1")
	g.producer.OK(`{"topic":"orders","type":"large","data":"`+strings.Repeat("x", 2000)+`"}`, "enqueue")
	g.send(newBilling(t), "orders", "e1")
	file := cmdtest.File(t, fmt.Sprintf(`
outboxes:
  orders: {dsn: %q, source: /shop, publish: "nats://%s?prefix=app."}
  billing:
    dsn: %q
    prefix: billing
    from: http://127.0.0.1:0#unsigned=true
    max-payload: 1024
    producers: {orders: [orders]}
`, g.producer.Env["OUTBOX_DSN"], hangsUp(t), g.consumer.Env["OUTBOX_DSN"]))
	ends(g.operator, cli.ExitFinding, []string{"catch-up", "--config", file, "--from", "orders", "--to", "billing", "--since", "1h"}, "5 filled")
	g.consumer.Says(cli.ExitOK, "find --key c --json", `"origin": "/shop"`, `"originroute": "app.orders"`)
	g.consumer.Deliver()
	g.consumer.Says(cli.ExitOK, "parked --state dead --json", "the limit is 1024")
}

// loginWith returns a user with only these roles on the owner's outbox.
func loginWith(owner *cmdtest.Shell, engine string, roles ...string) *cmdtest.Shell {
	owner.T.Helper()
	_, others := newLogin(owner, engine, fmt.Sprint("_o", len(roles), roles[0][:3]))
	s, name := newLogin(owner, engine, fmt.Sprint("_u", len(roles), roles[0][:3]))
	args := []string{"schema", "--grants", "--role", others}
	for _, role := range roles {
		args = append(args, "--"+role+"-role", name)
	}
	applyScript(owner, owner.OK("", args...))
	return s
}

func onEnginesWithUsers(t *testing.T, f func(t *testing.T, engine string, server *containers.Server)) {
	t.Helper()
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				f(t, engine, server)
			}
		})
	}
}

func TestReadersRole(t *testing.T) {
	t.Parallel()
	s := cmdtest.With(t, nil)
	for _, engine := range enginesWithGrants {
		hides(t, s.OK("", grantsLine(engine, "--schema", "s")...)+s.OK("", grantsLine(engine, "--role", "app")...), "reader")
		script := s.OK("", grantsLine(engine, "--reader-role", "BILLING")...)
		shows(t, script, "-- reader:", "BILLING")
		for line := range strings.Lines(script) {
			if strings.Contains(line, "BILLING") && !strings.HasPrefix(line, "GRANT SELECT ON ") && !strings.HasPrefix(line, "GRANT VIEW DEFINITION ON ") {
				t.Errorf("%s: the reader gets %s", engine, line)
			}
		}
	}
	shows(t, s.OK("", grantsLine("postgres", "--schema", "s", "--role", "app", "--reader-role", "r")...), `SCHEMA "s" TO "app", "r";`)

	onEnginesWithUsers(t, func(t *testing.T, engine string, server *containers.Server) {
		g := newGap(t, onServer(t, server), onServer(t, server), "orders")
		producer, consumer := g.producer, g.consumer
		g.handles("a1 a3 b1")
		enqueueStates(producer, "orders", "b3")
		producer.OK(`{"topic":"orders","type":"later","available_in":"9h"}`, "enqueue") // so that each table has rows

		g.producer = loginWith(producer, engine, "producer")
		g.operator.Fails(cli.ExitFailed, "", g.line("catch-up"), "producer: ", "reader role", "--reader-role")
		reader := loginWith(producer, engine, "reader")
		g.producer = reader
		g.consumer = loginWith(consumer, engine, "operator")
		ends(g.operator, cli.ExitFinding, g.line("verify"), "3 handled, 0 ignored, 0 dead, 0 waiting, 3 missing")
		g.operator.Fails(cli.ExitFailed, "", g.line("catch-up"), "which the relay role needs", "this user as --role")
		g.consumer = loginWith(consumer, engine, "relay", "consumer")
		g.operator.Fails(cli.ExitFailed, "", g.line("catch-up"), "which the operator role needs", "this user as --role")
		g.consumer = loginWith(consumer, engine, "operator", "relay", "consumer")
		r := ends(g.operator, cli.ExitFinding, g.line("catch-up"), "2 filled")
		hides(t, r.Out+r.Err, marker)
		ends(g.operator, cli.ExitOK, g.line("catch-up", "--again"), "1 filled, 1 repeated")
		checkOnlyReads(t, reader)
	})
}

// checkOnlyReads tries to change each table as a user.
func checkOnlyReads(t *testing.T, s *cmdtest.Shell) {
	t.Helper()
	db := openDB(t, s.Env["OUTBOX_DSN"])
	defer db.Close()
	columns := map[string]string{
		"": "lane", "_parked": "lane", "_done": "reason", "_lane": "owner", "_meta": "purge_at", "_control": "kind",
		"_inbox": "consumer", "_audit": "who", "_relay": "owner", "_receiver": "owner", "_revision": "revision", "_progress": "revision",
	}
	for _, suffix := range slices.Sorted(maps.Keys(columns)) {
		for _, form := range []string{"DELETE FROM %[1]s WHERE 1 = 0", "UPDATE %s SET %s = NULL WHERE 1 = 0", "INSERT INTO %s (%s) VALUES (NULL)"} {
			statement := fmt.Sprintf(form, s.Env["OUTBOX_PREFIX"]+suffix, columns[suffix])
			if _, err := db.ExecContext(t.Context(), statement); err == nil || !strings.Contains(err.Error(), "denied") {
				t.Errorf("%s: got %v, want a denial", statement, err)
			}
		}
	}
}
