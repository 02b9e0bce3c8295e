package command

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/sqlite"
)

// TestRunbookIncident gives the commands of incident.md to a shell. It fills in only the time and ID, and does what
// the text between the commands asks for.
func TestRunbookIncident(t *testing.T) {
	t.Parallel()
	addr, _ := natsServer(t)
	broker := "nats://app:hunter2@" + addr
	shop := newSite(t, "outbox")
	billing := newSite(t, "billing")
	mailer := newSite(t, "mailer")
	billing.consume(broker, func(kind string, cents int) (string, error) {
		if cents < -1 { // its check has a gap
			return "", consumer.Permanent(errors.New("negative amount"))
		}
		return fmt.Sprint(kind, " ", cents), nil
	})
	mailer.consume(broker, func(kind string, _ int) (string, error) { return kind, nil })
	shop.Go("relay", "--publish", broker+"?prefix=shop.")
	book := readRunbook(t)
	stopRefunds := shop.keepRefunding()

	shop.send("ann", "taken", 1, 0)
	shop.send("ann", "reminder", 0, 72*time.Hour)
	shop.send("old", "taken", 2, 24*time.Hour)
	await.True(t, "the first payment", func() bool { return billing.entries()["ann"] != "" })

	// The deploy negates amounts. Three such payments get out before the pause, and billing applies one.
	book.deploy = time.Now()
	applied := shop.send("cy", "taken", -1, 0)
	shop.awaitIdle()
	await.True(t, "the wrong entry", func() bool { return strings.Contains(billing.OK("", "find", applied), "handled") })
	wrong := []string{shop.send("ann", "taken", -3, 0), shop.send("ann", "taken", -4, 0)}
	await.True(t, "billing's refusal", func() bool { return billing.Status("dead") == 1 && billing.Status("held") == 1 })
	shop.awaitIdle()
	shop.awaitRow("the relay's first confirmation", "SELECT 1 FROM outbox_control WHERE kind = 'relay'")
	shows(t, book.follow(shop, wrong[0]), "all running relays obey", "-3")

	shop.send("bob", "taken", -5, 0)
	shop.send("bob", "reminder", 0, 24*time.Hour)
	shop.send("bob", "taken", -6, 72*time.Hour)
	shop.send("right", "taken", 7, 0)
	shop.send("right", "refunded", 8, 0)
	shop.send("right", "taken", 9, 0)
	shop.send("ann", "taken", -10, 0)
	shop.do("UPDATE outbox_parked SET available_at = available_at - ? WHERE state = 'scheduled'", (24 * time.Hour).Microseconds())
	await.True(t, "two messages come due during the pause", func() bool { return shop.Status("scheduled") == 2 })

	shop.Says(0, "discard --key right --type payment.taken --state unscheduled", "2 messages discarded")
	shop.send("right", "taken", 11, 0) // from the fixed code
	shows(t, book.follow(shop, ""), "2 messages would be recovered", "2 messages recovered")
	shop.awaitRow("the shelving", "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM outbox WHERE key <> 'busy')")
	shows(t, book.follow(shop, ""), "3 messages would be edited: 1 scheduled, 2 shelved", "3 messages edited")
	book.follow(shop, "")
	await.True(t, "nothing is shelved", func() bool { return shop.Status("shelved") == 0 })
	book.follow(shop, "")
	billing.Says(0, "replay --key cy", "1 message replayed") // it is skipped, and must not be corrected twice
	billing.awaitRow("the replay", "SELECT 1 FROM billing_done WHERE replay = 1")
	wantApplied := fmt.Sprintf("%q,\"cy\",-1\n", applied)
	wantSent := fmt.Sprintf("%s%q,\"ann\",-3\n%q,\"ann\",-4\n", wantApplied, wrong[0], wrong[1])
	if got := book.follow(shop, ""); got != wantSent {
		t.Errorf("the list of what went out is\n%swant\n%s", got, wantSent)
	}
	shows(t, book.follow(billing, ""), "2 messages edited")
	await.True(t, "the corrected payment", func() bool { return strings.Contains(billing.OK("", "find", wrong[1]), "handled") })
	if got := book.follow(billing, ""); got != wantApplied {
		t.Errorf("the list of what billing has applied is\n%swant\n%s", got, wantApplied)
	}
	billing.do("UPDATE accounts SET entries = 'taken 1' WHERE name = 'cy'")
	if len(book.blocks) > 0 {
		t.Errorf("the test does not follow these commands: %q", book.blocks)
	}

	refunds := stopRefunds()
	shop.awaitIdle()
	// Once both consumers have ignored this message, they have received all others.
	last := shop.send("last", "noted", 0, 0)
	for _, s := range []*site{billing, mailer} {
		await.True(t, "the last message", func() bool { return strings.Contains(s.OK("", "find", last), "ignored") })
		s.awaitIdle()
	}
	want := map[string]string{
		"ann":   "taken 1, taken 3, taken 4, taken 10",
		"bob":   "taken 5, reminder 0",
		"cy":    "taken 1",
		"old":   "taken 2",
		"right": "taken 7, refunded 8, taken 9, taken 11",
		"busy":  refunds,
	}
	if got := billing.entries(); !maps.Equal(got, want) {
		t.Errorf("billing has\n%q, want\n%q", got, want)
	}
	for key := range want {
		want[key] = regexp.MustCompile(` \d+`).ReplaceAllString(want[key], "")
	}
	if got := mailer.entries(); !maps.Equal(got, want) {
		t.Errorf("the mailer has\n%q, want\n%q", got, want)
	}
	shop.Says(0, "parked", "scheduled ann payments payment.reminder 0 1d2", "scheduled bob payments payment.taken 0 1d2")
	shop.Says(0, "parked --key bob --json --payload", `"cents": 6`)
	billing.Says(0, "find --key old", "handled")
	billing.Says(0, "show "+wrong[0], "state handled")
	billing.Says(0, "find --json "+last, `"state": "published"`)
}

// TestRunbookWithoutPause follows an operator who forgets to pause. Each payment overwrites its key's total, so one
// that comes late leaves a wrong total.
func TestRunbookWithoutPause(t *testing.T) {
	t.Parallel()
	var totals sync.Map
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var event struct {
			Subject string
			Data    payment
		}
		err := json.NewDecoder(r.Body).Decode(&event)
		switch {
		case err == nil && event.Data.Cents > 0:
			totals.Store(event.Subject, event.Data.Cents)
		case event.Subject == "retried":
			w.WriteHeader(http.StatusInternalServerError)
		default:
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
	}))
	t.Cleanup(endpoint.Close)
	shop := newSite(t, "outbox")
	book := readRunbook(t)
	book.deploy = time.Now().Add(-time.Minute)
	id := shop.send("alone", "taken", -1, 0)
	for _, key := range []string{"retried", "dead", "discarded"} {
		shop.send(key, "taken", -1, 0)
		shop.send(key, "taken", 2, 0)
	}
	shop.Go("relay", "--publish", endpoint.URL+"#allow=127.0.0.1", "--retry-min", "1h", "--retry-max", "1h")
	await.True(t, "the refusals", func() bool { return shop.Status("dead") == 3 && shop.Status("held") == 3 })
	shop.awaitRow("the relay's first confirmation", "SELECT 1 FROM outbox_control WHERE kind = 'relay'")

	hasty := *book
	hasty.blocks = book.blocks[2:]
	out, err := hasty.try(shop, "")
	if err == nil {
		t.Fatal("the correction passed without a pause")
	}
	shows(t, out, "nothing is changed", "outbox pause --topic payments --wait")
	shop.Says(0, "discard --key discarded", "releases 1 newer message")
	shop.Says(0, "discard --key alone")
	shop.awaitRow("the released message", "SELECT 1 FROM outbox_done WHERE outcome = 'published'")

	book.follow(shop, id)
	shows(t, book.follow(shop, ""), "gone on in 1 key", "1 message recovered")
	shows(t, book.follow(shop, ""), "3 messages edited")
	book.follow(shop, "")
	shop.Says(0, "requeue --key retried --state retry")
	shop.awaitIdle()
	for key, want := range map[string]int{"alone": 1, "retried": 2, "dead": 2, "discarded": 2} {
		if got, _ := totals.Load(key); got != want {
			t.Errorf("the total of %s is %v, want %d", key, got, want)
		}
	}
}

func shows(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("%q is missing from:\n%s", w, text)
		}
	}
}

// A runbook holds the incident's blocks of commands that have not run yet.
type runbook struct {
	blocks []string
	deploy time.Time
	dir    string
}

func readRunbook(t *testing.T) *runbook {
	platform.NeedsUnix(t, "the runbook is a shell script")
	need.Program(t, "jq")
	text := cmdtest.ReadFile(t, "../../docs/operate/incident.md")
	text = regexp.MustCompile(`(?s)## Check for expired.*?\n## `).ReplaceAllString(text, "") // test/incidents follows that section
	return &runbook{blocks: regexp.MustCompile(`(?m)(^    .+\n)+`).FindAllString(text, -1), dir: t.TempDir()}
}

// follow runs the next block on the database of s, and returns its output.
func (b *runbook) follow(s *site, id string) string {
	s.T.Helper()
	out, err := b.try(s, id)
	s.must(err)
	return out
}

// try is like follow, for a block that may fail.
func (b *runbook) try(s *site, id string) (string, error) {
	t := s.T
	t.Helper()
	deploy := b.deploy.UTC().Format("2006-01-02 15:04:05.999999-07")
	script := strings.NewReplacer("2030-01-31 15:04:05+00", deploy, " ID", " "+id).Replace(b.blocks[0])
	b.blocks = b.blocks[1:]
	sh := exec.CommandContext(t.Context(), "sh", "-euc", script)
	sh.Dir = b.dir
	sh.Env = []string{"PATH=" + filepath.Dir(cmdtest.Executable) + ":" + os.Getenv("PATH"), "OUTBOX_DSN=" + s.Env["OUTBOX_DSN"], "deploy=" + deploy}
	out, err := sh.CombinedOutput()
	t.Logf("\n%s%s", script, out)
	return string(out), err
}

type payment struct{ Cents int }

// A site is a producer or a consumer with a database of its own.
type site struct {
	*cmdtest.Shell
	box *outbox.Outbox
}

func newSite(t *testing.T, prefix string) *site {
	s := &site{Shell: cmdtest.New(t)}
	s.Env["OUTBOX_PREFIX"] = prefix
	s.OK("", "migrate")
	db, err := sqlite.Open(strings.TrimPrefix(s.Env["OUTBOX_DSN"], "sqlite:"))
	s.must(err)
	t.Cleanup(func() { db.Close() })
	s.box, err = outbox.New(db, sqlite.New(), outbox.Config{Prefix: prefix})
	s.must(err)
	return s
}

func (s *site) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

func (s *site) do(statement string, args ...any) {
	s.T.Helper()
	_, err := s.box.DB().ExecContext(s.T.Context(), statement, args...)
	s.must(err)
}

// send enqueues a message, and returns its id.
func (s *site) send(key, kind string, cents int, delay time.Duration) string {
	line := fmt.Sprintf(`{"topic":"payments","key":%q,"type":"payment.%s","data":{"cents":%d},"available_in":%q}`, key, kind, cents, delay)
	r := s.Run(strings.NewReader(line), "enqueue", "--print-ids")
	if r.Code != 0 && s.T.Context().Err() == nil {
		s.T.Errorf("enqueue: %v", r)
	}
	return strings.TrimSpace(r.Out)
}

// keepRefunding sends healthy messages until stop, which returns the entries that they should leave.
func (s *site) keepRefunding() (stop func() string) {
	done := make(chan struct{})
	var sent []string
	var running sync.WaitGroup
	running.Go(func() {
		for cents := 0; ; cents++ {
			s.send("busy", "refunded", cents, 0)
			sent = append(sent, fmt.Sprint("refunded ", cents))
			select {
			case <-done:
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	})
	stop = sync.OnceValue(func() string {
		close(done)
		running.Wait()
		return strings.Join(sent, ", ")
	})
	s.T.Cleanup(func() { stop() })
	return stop
}

// consume runs a consumer that adds an entry to the account of each message's key.
func (s *site) consume(broker string, entry func(kind string, cents int) (string, error)) {
	s.do("CREATE TABLE accounts (name TEXT PRIMARY KEY, entries TEXT)")
	source, err := nats.NewSource(broker, nats.SourceConfig{Stream: "SHOP"})
	s.must(err)
	c, err := consumer.New(s.box, consumer.Config{Name: s.Env["OUTBOX_PREFIX"], Source: source, Logger: slog.New(slog.DiscardHandler)})
	s.must(err)
	c.Ignore("payment.noted")
	for _, kind := range []string{"taken", "refunded", "reminder"} {
		consumer.Handle(c, outbox.Event[payment]{Topic: "payments", Type: "payment." + kind}, func(ctx context.Context, tx *sql.Tx, p payment) error {
			text, err := entry(kind, p.Cents)
			if err != nil {
				return err
			}
			_, err = tx.ExecContext(ctx, "INSERT INTO accounts VALUES (?, ?) ON CONFLICT DO UPDATE SET entries = entries || ', ' || excluded.entries",
				consumer.Message(ctx).Key, text)
			return err
		})
	}
	var running sync.WaitGroup
	running.Go(func() {
		err := c.Run(s.T.Context())
		if s.T.Context().Err() == nil {
			s.T.Errorf("%s ended early: %v", c.Name(), err)
		}
	})
	s.T.Cleanup(running.Wait)
}

// entries returns a consumer's business data.
func (s *site) entries() map[string]string {
	rows, err := s.box.DB().QueryContext(s.T.Context(), "SELECT name, entries FROM accounts")
	s.must(err)
	defer rows.Close()
	all := map[string]string{}
	for rows.Next() {
		var name, entries string
		s.must(rows.Scan(&name, &entries))
		all[name] = entries
	}
	s.must(rows.Err())
	return all
}

// awaitIdle waits until only scheduled messages are left.
func (s *site) awaitIdle() {
	query := fmt.Sprintf("SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM %s UNION ALL SELECT 1 FROM %[1]s_parked WHERE state <> 'scheduled')", s.Env["OUTBOX_PREFIX"])
	s.awaitRow("an idle outbox", query)
}

func (s *site) awaitRow(what, query string) {
	await.NoError(s.T, what, func(ctx context.Context) error {
		return s.box.DB().QueryRowContext(ctx, query).Scan(new(int))
	})
}
