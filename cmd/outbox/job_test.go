package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// shellOver returns a shell whose OUTBOX_CONFIG names a shop file with the given lines under the key outboxes.
func shellOver(t *testing.T, lines ...string) *cmdtest.Shell {
	t.Helper()
	file := saveShop(t, t.TempDir(), "outboxes:\n  "+strings.Join(lines, "\n  "))
	return cmdtest.With(t, map[string]string{"OUTBOX_CONFIG": file})
}

// reports is like Says, but gives a busy machine more time.
func reports(s *cmdtest.Shell, code int, line string, want ...string) {
	s.T.Helper()
	s.Says(code, line+" --timeout 5m", want...)
}

// threeOutboxes returns a shop in which outbox a is empty, b has one dead message and c has two. It
// also returns a shell for b alone.
func threeOutboxes(t *testing.T, more ...string) (all, b *cmdtest.Shell) {
	t.Helper()
	all = shellOver(t, append(more, "a: {dsn: 'sqlite:a.db', lanes: 2}", "b: {dsn-env: B}", "c: {dsn-env: C}")...)
	b, c := cmdtest.New(t), cmdtest.New(t)
	all.Env["B"], all.Env["C"] = b.Env["OUTBOX_DSN"], c.Env["OUTBOX_DSN"]
	reports(all, cli.ExitOK, "migrate --outbox ? --all-outboxes", "2 lanes: applied", "3 outboxes: 3 ok")
	b.EnqueueKeys("orders", 1, "k")
	c.EnqueueKeys("orders", 1, "k", "l")
	b.Refuse()
	c.Refuse()
	return all, b
}

func TestReadingManyOutboxes(t *testing.T) {
	s, b := threeOutboxes(t, "gone: {dsn: 'sqlite:gone.db'}", "bare: {dsn-env: B, prefix: other}", "unset: {dsn-env: UNSET}")
	id := listParked(b).Messages[0].ID
	reports(s, cli.ExitFailed, "status", "NOTE gone sqlite down", "UNSET is empty: set it bare sqlite problem",
		"c sqlite stuck 0 0s 0 0 0 2 0 - b sqlite stuck 0 0s 0 0 0 1 0 - a sqlite ok", "6 outboxes: 2 down, 1 problem, 2 stuck, 1 ok")
	reports(s, cli.ExitFailed, "health --max-dead 1", "the database file does not exist", "failed for 3 of 6")
	reports(s, cli.ExitFinding, "health --outbox ? --max-dead 1", "NOTE c sqlite unhealthy 2 dead", "b sqlite ok")
	reports(s, cli.ExitOK, "parked --outbox ? --limit 1", "REASON c sqlite 1", "b sqlite 1 "+id, "--outbox c --after 1")
	reports(s, cli.ExitOK, "parked --outbox c --after 1", "REASON c sqlite 2")
	reports(s, cli.ExitFailed, "find --id "+id, "b sqlite "+id+" dead", "gone (sqlite): down")
	reports(s, cli.ExitFailed, "find --outbox a --outbox gone --id "+id, "none of the outboxes that answered")
	reports(s, cli.ExitOK, "show --outbox ? --id "+id, "b sqlite topic orders")
	reports(s, cli.ExitFailed, "show --outbox a --id "+id, "is nowhere")
	if got := s.OK("", "show", "--outbox", "?", "--timeout=5m", "--raw", "--id", id); got != `{"card":"hunter2"}` {
		t.Errorf("show --raw printed %q, want the enqueued payload", got)
	}
	type entry struct {
		Name, Engine, State, Error string
		Result                     any
	}
	var got struct{ Outboxes []entry }
	var alone any
	b.JSON(&alone, "status")
	r := s.Run(nil, "status", "--json", "--timeout=5m", "--outbox", "b*")
	if err := json.Unmarshal([]byte(r.Out), &got); err != nil || len(got.Outboxes) != 2 || got.Outboxes[0].Error == "" ||
		fmt.Sprint(got.Outboxes[1]) != fmt.Sprint(entry{"b", "sqlite", "stuck", "", alone}) {
		t.Errorf("status --json (decoding error %v) ended with %v, want one failed outbox, then b as it reports alone", err, r)
	}
}

func TestChangingManyOutboxes(t *testing.T) {
	s, b := threeOutboxes(t, "gone: {dsn: 'sqlite:gone.db'}")
	for _, change := range []string{"requeue --all", "discard --all", "replay --all", "purge --older-than 0", "migrate"} {
		reports(s, cli.ExitUsage, change, "could change 4 outboxes")
		reports(s, cli.ExitUsage, change+" --outbox b --outbox *", "--all-outboxes")
		reports(s, cli.ExitUsage, change+" --outbox b --outbox typo", "no outbox matches typo")
		reports(s, cli.ExitUsage, change+" --outbox= --all-outboxes", "give a name")
		reports(s, cli.ExitUsage, change+" --all-outboxes --prefix p", "select with --outbox")
		b.Says(cli.ExitUsage, change+" --outbox a", "give --config")
		b.Says(cli.ExitUsage, change+" --config=", "it is empty")
	}
	for _, line := range []string{"parked --after 1", "audit --before 1", "replay --all --all-outboxes --resume x"} {
		reports(s, cli.ExitUsage, line, "a position in one outbox")
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if r := s.RunUntil(stopped, nil, "discard", "--all", "--all-outboxes"); r.Code == cli.ExitOK || !strings.Contains(r.Out, "4 skipped") {
		t.Errorf("an interrupted discard ended with %v, want a failure and 4 skipped outboxes", r)
	}
	reports(s, cli.ExitOK, "requeue --all --dry-run --outbox ?", "c sqlite ok 2 messages would be requeued b sqlite ok 1 message")
	reports(s, cli.ExitOK, "requeue --all --outbox c --limit 1 --by jo", "1 message requeued 1 outbox")
	reports(s, cli.ExitFailed, "discard --all --all-outboxes", "gone sqlite down", "b sqlite ok 1 message discarded c sqlite ok 1 message discarded")
	reports(s, cli.ExitOK, "replay --state discarded --outbox b", "1 message replayed")
	reports(s, cli.ExitOK, "purge --older-than 0 --outbox a --outbox c", "c sqlite ok 1 message purged a sqlite ok 0")
	reports(s, cli.ExitOK, "audit --outbox ?", "OUTBOX ENGINE BEGUN", "jo requeue 1", "replay 1")
	reports(s, cli.ExitFailed, "migrate --outbox a --partition-done day", "a sqlite failed")

	s.Env["OUTBOX_DSN"] = b.Env["OUTBOX_DSN"]
	reports(s, cli.ExitOK, "status", "server SQLite", scope.IgnoredConfig)
	s.Says(cli.ExitUsage, "relay", scope.IgnoredConfig)
	reports(s, cli.ExitOK, "status --outbox a", "outbox a state ok server SQLite")
}

// pageSays waits until the shop's page shows each text.
func pageSays(s *cmdtest.Shell, path string, want ...string) {
	s.T.Helper()
	p := s.Go("ui", "--listen", "127.0.0.1:0")
	defer p.Stop()
	base := strings.TrimSuffix(pageURL(p), "/")
	await.Text(s.T, func() string { _, body := get(s.T, base+path); return body }, want...)
}

func TestManyOutboxesOnSilentServer(t *testing.T) {
	t.Parallel()
	s := shellOver(t, "one: {dsn-env: SILENT}", "tenants: {dsn-env: SILENT, schema: 't_*'}", "a: {dsn: 'sqlite:a.db'}")
	s.Env["SILENT"] = silentDSN(t)
	reports(s, cli.ExitOK, "migrate --outbox a")
	if text := s.Says(cli.ExitFailed, "health --timeout 100ms", "one postgres down", "tenants postgres down", "a sqlite"); strings.Contains(text, "hunter2") {
		t.Errorf("health shows the password: %s", text)
	}
	s.Says(cli.ExitFailed, "requeue --all --outbox tenants/t_1 --timeout 100ms", "tenants postgres down")
	s.Says(cli.ExitUsage, "ui --listen 0.0.0.0:0", "OUTBOX_UI_TOKEN")
	pageSays(s, "/", "3 outboxes", ">1 ok<")
}

func TestManyOutboxesByPattern(t *testing.T) {
	dsn, name := optin.Servers(t, "postgres")[0].DSN, "t"+strings.ToLower(rand.Text()[:10])
	for _, schema := range []string{name + "_1", name + "_2"} {
		one := cmdtest.With(t, map[string]string{"OUTBOX_DSN": dsn, "OUTBOX_SCHEMA": schema})
		execSQL(one, "CREATE SCHEMA "+schema)
		t.Cleanup(func() { execSQL(one, "DROP SCHEMA "+schema+" CASCADE") })
		one.Says(cli.ExitOK, "migrate --lanes 2")
	}
	s := shellOver(t, "tenants: {dsn-env: PG, schema: '"+name+"_*'}")
	s.Env["PG"] = dsn
	reports(s, cli.ExitOK, "status --outbox tenants", "tenants/"+name+"_1 postgres", "2 outboxes")
	reports(s, cli.ExitOK, "health --outbox *_2", "_2 postgres ok", "1 outbox:")
	reports(s, cli.ExitUsage, "discard --all --outbox tenants", "could change 2 outboxes")
	reports(s, cli.ExitOK, "discard --all --outbox tenants/"+name+"_1", "1 outbox:")
	pageSays(s, "/outboxes/tenants:"+name+"_2/", "All 2 lanes")
	reports(s, cli.ExitUsage, "migrate --outbox tenants/new", "shop.yaml", "create a new tenant's tables")

	s = shellOver(t, "tenants: {dsn-env: PG, publish: 'discard:', schema: '"+name+"_*'}")
	s.Env["PG"] = dsn
	base, _, _ := serving(t, s, "--config", s.Env["OUTBOX_CONFIG"], "--http", "127.0.0.1:0")
	awaitStatus(t, base+"/readyz?outbox=tenants", http.StatusOK)
	awaitStatus(t, base+"/readyz?outbox=tenant", http.StatusServiceUnavailable)

	s = shellOver(t, "typo: {dsn-env: PG, schema: '"+name+"x_*'}")
	s.Env["PG"] = dsn
	reports(s, cli.ExitFailed, "health", "typo postgres problem", "matches no schema")
	reports(s, cli.ExitOK, "migrate --all-outboxes", "typo postgres warning")
	pageSays(s, "/", "matches no schema")
}

func TestMovedOutboxAmongMany(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	s, b := threeOutboxes(t)
	c := cmdtest.With(t, map[string]string{"OUTBOX_DSN": s.Env["C"]})
	c.OK("", "move", "--to", "sqlite:"+filepath.Join(t.TempDir(), "new.db"))
	id := listParked(b).Messages[0].ID
	for _, line := range []string{"status", "health --max-dead 1", "find --id " + id, "show --id " + id, "parked", "audit"} {
		reports(s, cli.ExitOK, line, "outbox moved to sqlite new.db")
	}
	reports(s, cli.ExitOK, "find --id "+uuid.NewString(), "look where the moved ones went")
	pageSays(s, "/", ">1 moved<")
	reports(s, cli.ExitOK, "requeue --all --all-outboxes", "c sqlite moved", "without --state")
	reports(s, cli.ExitFailed, "requeue --all --outbox c", "outbox moved to")
	s.Says(cli.ExitUsage, "move --outbox c", "with --from, --schema")
	s.Says(cli.ExitFailed, "enqueue --outbox c", "outbox moved to")
}
