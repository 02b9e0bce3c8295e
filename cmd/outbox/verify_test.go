package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/platform"
)

// exitNoVerdict is the exit code of a check that cannot know.
const exitNoVerdict = 4

// A verified is the JSON of outbox verify.
type verified struct {
	Messages []struct{ ID, State, Topic, Type, Key string }
	Summary  struct {
		Published, Handled, Missing int
		Doubts                      []string
	}
	Verdict string
}

func (g *gap) verified(code int, flags ...string) (v verified, listed string) {
	g.t.Helper()
	r := ends(g.operator, code, g.line("verify", append(flags, "--json")...))
	if err := json.Unmarshal([]byte(r.Out), &v); err != nil {
		g.t.Fatalf("%v in %.2000s", err, r.Out)
	}
	var states []string
	for _, m := range v.Messages {
		states = append(states, m.Key+" "+m.State)
	}
	slices.Sort(states)
	return v, strings.Join(states, ", ")
}

func TestVerify(t *testing.T) {
	t.Parallel()
	acrossEngines(t, func(t *testing.T, g *gap) {
		g.handles("a1 a3 b1")
		v, listed := g.verified(cli.ExitFinding)
		if listed != "a missing, b missing, c missing" || v.Verdict != "not handled" || v.Summary.Published != 6 || v.Summary.Handled != 3 || v.Summary.Missing != 3 {
			t.Fatalf("got %+v, want three of six missing", v)
		}
		r := ends(g.operator, cli.ExitFinding, g.line("verify"), "\n6 published: 3 handled, 0 ignored, 0 dead, 0 waiting, 3 missing\n", "outbox catch-up --from ",
			v.Messages[0].ID, v.Messages[1].ID, v.Messages[2].ID)
		hides(t, r.Out+r.Err, ":secret@")
		g.consumer.Says(cli.ExitOK, "audit", "nothing is in the audit")

		ends(g.operator, cli.ExitOK, g.line("catch-up", "--again"))
		g.handles("a2 a3 b2 c1")
		if r := ends(g.operator, cli.ExitOK, g.line("verify")); r.Out != "6 published: 6 handled, 0 ignored, 0 dead, 0 waiting, 0 missing\n" {
			t.Errorf("got %v, want only the counts", r)
		}
	})
}

func TestVerifyFiltersAndVerdicts(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	g.handles("a1 a3 b1")
	all, _ := g.verified(cli.ExitFinding)
	for flags, want := range map[string]string{
		"--key b":                    "b missing",
		"--id " + all.Messages[0].ID: all.Messages[0].Key + " missing",
		"--state dead":               "",
		"--topic mails --key m":      "m missing",
	} {
		if _, got := g.verified(cli.ExitFinding, strings.Fields(flags)...); got != want {
			t.Errorf("%s lists %q, want %q", flags, got, want)
		}
	}
	for _, flags := range []string{"--type other", "--header a=b", "--until 30m"} {
		r := ends(g.operator, cli.ExitOK, g.line("verify", strings.Fields(flags)...), "0 published")
		shows(t, r.Err, "nothing to check")
	}
	g.operator.Fails(cli.ExitUsage, "", g.line("verify", "--until", "2h"), "until")
	g.operator.Fails(cli.ExitUsage, "", g.line("verify", "--state", "handled"), "use missing")

	g.send(g.consumer, "orders", "d1")
	ends(g.operator, exitNoVerdict, g.line("verify", "--key", "d"), "1 waiting", "verify again later")
	g.consumer.Refuse("--take-over", "stdout")
	ends(g.operator, cli.ExitFinding, g.line("verify", "--key", "d"), "1 dead")
	g.producer.OK("", "purge", "--older-than", "0")
	ends(g.operator, exitNoVerdict, g.line("verify"), "0 published", "DOUBT: ")
	if v, _ := g.verified(exitNoVerdict); v.Verdict != "cannot know" || len(v.Summary.Doubts) == 0 || v.Messages == nil {
		t.Errorf("after a purge, got %+v", v)
	}
}

func TestAMistypedTopicProvesNothing(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	for _, command := range []string{"verify", "catch-up"} {
		line := func(topic, options string) []string {
			return []string{command, "--from", optionsOf(g.producer) + options, "--to", optionsOf(g.consumer), "--topic", topic, "--since", "1h"}
		}
		for _, topic := range []string{"ORDERS", "order", "orders ", "shop.orders", "refunds,orders", "orders.>", "ord*"} {
			ends(g.operator, exitNoVerdict, line(topic, ""), "0 published", fmt.Sprintf(`DOUBT: the producer's log lacks the topic %q but has "orders"`, topic))
		}
		ends(g.operator, exitNoVerdict, line("preorders", "#topic_prefix=pre"), `but has "orders"`)
		for _, topic := range []string{"refunds", "preorders", "orders2"} {
			r := ends(g.operator, cli.ExitOK, line(topic, ""), "0 published")
			shows(t, r.Err, fmt.Sprintf("nothing to check for %q", topic), `"mails", "orders"`)
		}
	}
	// Another topic's messages do not hide the mistake.
	ends(g.operator, cli.ExitFinding, g.line("verify", "--topic", "Mails"), `but has "mails"`)

	// A name is right if the log has it outside the span.
	g.send(g.consumer, "old.orders", "o1")
	since := time.Now().Add(50 * time.Millisecond) // beyond the database's rounding
	time.Sleep(100 * time.Millisecond)
	g.send(g.consumer, "orders", "d1")
	quiet := []string{"verify", "--from", optionsOf(g.producer), "--to", optionsOf(g.consumer), "--topic", "old.orders", "--since", since.Format(time.RFC3339Nano)}
	shows(t, ends(g.operator, cli.ExitOK, quiet, "0 published").Err, `nothing to check for "old.orders"`, `"orders"`)
}

// The list is longer than a block, so it is printed before the counts are known.
func TestVerifyListsMany(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	g.handles("a1 a3 b1")
	states := make([]string, 2000)
	for i := range states {
		states[i] = fmt.Sprint("order-", i, "-1")
	}
	g.send(newBilling(t), "orders", states...)
	if v, _ := g.verified(cli.ExitFinding); len(v.Messages) != 2003 || v.Summary.Missing != 2003 || v.Verdict != "not handled" {
		t.Errorf("it lists %d messages, with %+v; want 2003", len(v.Messages), v.Summary)
	}
}

func TestVerifyPrintsItsCatchUp(t *testing.T) {
	t.Parallel()
	platform.NeedsUnix(t, "a shell runs the command")
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	g.handles("a1 a3 b1")
	file := cmdtest.File(t, fmt.Sprintf("outboxes:\n  orders: {dsn: %q, publish-env: UNSET}\n  billing: {dsn: %q, prefix: billing, publish: none}\n",
		g.producer.Env["OUTBOX_DSN"], g.consumer.Env["OUTBOX_DSN"]))
	r := ends(g.operator, cli.ExitFinding, strings.Fields("verify --from orders --to billing --topic orders --since 1h --config "+file))
	lines := suggested(inText, r.Out)
	if len(lines) != 1 {
		t.Fatalf("it suggests %q, want one command", lines)
	}
	shows(t, r.Out, "Those need --again")
	g.operator.Env["UNSET"] = "discard:"
	shows(t, paste(g.operator, lines[0]+" --again"), "3 filled")
}

func TestVerifyAnInboxAlone(t *testing.T) {
	t.Parallel()
	g := newGap(t, cmdtest.Migrated(t), newBilling(t), "orders")
	g.operator.Fails(cli.ExitFailed, "", strings.Fields("verify --topic orders --since 1h --from "+optionsOf(g.producer)+" --to "+g.consumer.Env["OUTBOX_DSN"]), "give #prefix=billing")
	var published verified
	g.producer.JSON(&published, "find", "--key", "c")
	g.consumer = cmdtest.New(t)
	execSQL(g.consumer, "CREATE TABLE outbox_inbox (consumer TEXT, message_id TEXT, recorded_at INTEGER)",
		"INSERT INTO outbox_inbox VALUES ('mailer', '"+published.Messages[0].ID+"', 1), ('other', 'x', 1)")
	ends(g.operator, cli.ExitOK, g.line("verify", "--key", "c", "--name", "mailer"), "1 published: 1 handled")
	ends(g.operator, exitNoVerdict, g.line("verify", "--key", "c", "--name", "other"), "1 unknown")
}
