package integration_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/sqlitetest/filetarget"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// A mutant breaks one rule of the recovery, or of subscriptions.
type mutant struct {
	name, file string
	// The text old stands once in the file. In its replacement, $old is that text, and $on is true while the mutant runs.
	old, replacement string
	// fails names the scenarios that must fail.
	fails string
}

const (
	settles      = "internal/operators/donelog/settles.go"
	walk         = "internal/operators/donelog/walk.go"
	horizon      = "internal/operators/donelog/horizon.go"
	hold         = "internal/handling/hold/hold.go"
	verification = "internal/operators/verification/verification.go"
	compare      = "receive/compare.go"
	gaps         = "internal/operators/donelog/gaps.go"
	feed         = "internal/operators/donelog/feed.go"
	unread       = "internal/operators/control/unread.go"
	purge        = "internal/operators/control/purge.go"
	resume       = "publish/subscription/resume.go"
	poll         = "internal/engines/sqlstore/sqlrepair/poll.go"
)

var mutants = []mutant{
	{"no wait for settles", settles, "!waits", "$old || $on", "Log/AwaitsLateSettles"},
	{"one settle is enough", settles, "w.changes >= 2", "$old || $on && w.changes == 1", "Log/AwaitsLateSettles"},
	{"no lane is stalled", settles, "return e.Pos == 0", "$old && !$on", "CatchUp/KilledRelayLeavesADoubt Log/AwaitsLateSettles"},
	{"a move is no obstacle", settles, "frozen.IsMove(owner)", "$old && !$on", "Move/CarriesTheLog"},

	{"no second walk", walk, "span.Since == 0", "$old || $on", "Log/ClockSetBack"},
	{"no walk before the first row", walk, "e.Pos > last.Pos", "$old && !$on", "Log/ClockSetBack"},
	{"a page skips its last time", walk, "at.DoneAt, at.Pos = page[len(page)-1].At, page[len(page)-1].Pos", "$old; if $on { at.DoneAt++ }", "Log/HasEveryMessageOnce Log/OutlastsKilledRelays"},
	{"nothing waits", walk, "r.State != dialect.Scheduled", "$old && !$on", "Log/HasEveryMessageOnce CatchUp/NoKeyGoesBack"},
	{"a replay is a new message", walk, "if len(ids) == 0", "$old || $on", "Log/HasEveryMessageOnce CatchUp/NoKeyGoesBack Verify/CountsEveryFate"},

	{"order by time", compare, "if !e.Key.Valid {", "if $on { e.Seq = e.At }; $old", "Log/ClockSetBack Move/CarriesTheLog"},
	{"order by pos", compare, "if !e.Key.Valid {", "if $on { e.Seq = e.Pos }; $old", "CatchUp/NoKeyGoesBack"},

	{"nothing is purged", horizon, "case begins", "$old || $on", "Log/AdmitsWhatIsPurged Move/CarriesTheLog"},
	{"no mark counts", horizon, "whole, err := tables.Now(ctx)", "if $on { gaps.Purged = 0 }; $old", "Log/AdmitsWhatIsPurged"},
	{"every relay keeps", horizon, "whole, err := tables.Now(ctx)", "if $on { gaps.Unkept = 0 }; $old", "Log/AdmitsWhatIsPurged"},
	{"a catch-up has no horizon", compare, "horizon.Whole > since", "$old && !$on", "Log/AdmitsWhatIsPurged CatchUp/ConsumerMendsALoss"},

	{"no key has gone on", compare, "newest = i\n", "if !$on { $old }\n", "CatchUp/NoKeyGoesBack Log/ClockSetBack"},
	{"nothing follows again", compare, "run && i >= first", "$old && (wanted || !$on)", "CatchUp/NoKeyGoesBack CatchUp/ResumesAfterAKill"},
	{"always again", compare, "c.opts.Again", "($old || $on)", "CatchUp/NoKeyGoesBack"},
	{"a run is divided", "receive/fill.go", "s.Run && before.Run", "$old && !$on", "CatchUp/ResumesAfterAKill"},
	{"no mend", "receive/mend.go", "len(r.cfg.Producers) == 0 ||", "$on || $old", "CatchUp/ConsumerMendsALoss"},

	{"receivers ignore the hold", hold, "len(entries) == 0", "$old || $on", "CatchUp/HoldsTheReceivers"},
	{"the hold awaits no receiver", hold, "s.Gate == open", "$old && !$on", "CatchUp/AwaitsABusyReceiver"},

	{"verify has no horizon", verification, "horizon.Whole > since", "$old && !$on", "Log/AdmitsWhatIsPurged"},
	{"verify trusts a killed relay", verification, "!r.log.AnyStalled()", "$old || $on", "CatchUp/KilledRelayLeavesADoubt"},
	{"stored is handled", verification, "case reception.Ready, reception.Parked:", `$old if $on { return Handled, "" }`, "Verify/CountsEveryFate"},
	{"ignored is handled", verification, "case reception.Ignored:", `$old if $on { return Handled, "" }`, "Verify/CountsEveryFate"},
	{"discarded is ignored", verification, "case reception.Discarded:", `$old if $on { return Ignored, "" }`, "Verify/CountsEveryFate"},
	{"purged is ignored", verification, "case reception.Purged:", `$old if $on { return Ignored, "" }`, "Verify/CountsEveryFate"},
	{"all that is absent is missing", "internal/operators/verification/arrival.go", "case a.all", "$old || $on", "Verify/OnItsWayIsNotMissing"},
	{"missing is no failure", "receive/verify.go", "v.Missing+v.Dead+v.Discarded > 0", "$old && !($on && v.Dead+v.Discarded == 0)", "Verify/CountsEveryFate"},
	{"dead is no failure", "receive/verify.go", "v.Missing+v.Dead+v.Discarded > 0", "$old && !($on && v.Missing+v.Discarded == 0)", "Verify/CountsEveryFate"},
	{"waiting is all handled", "receive/verify.go", "v.Waiting+v.Unknown > 0", "$old && !$on", "Verify/CountsEveryFate"},

	{"a plain cursor", gaps, "last > max(g.next.Pos, final)", "$old && !$on", "Subscription/AwaitsLateSettles Subscription/DeadRelaysLaneIsFreed"},
	{"the position passes gaps", gaps, "return g.open[0].after", "if !$on { $old }", "Subscription/AwaitsLateSettles Subscription/DeadRelaysLaneIsFreed"},
	{"every lane has changed", gaps, "lane.until == lease.Until", "$old && !$on", "Subscription/AwaitsLateSettles"},
	{"no lane has an owner", gaps, "e.final = min(e.final, lane.final)", "if !$on { $old }", "Subscription/AwaitsLateSettles"},
	{"a changed lane fills no gap", gaps, "e.due = min(e.due, lane.final)", "if !$on { $old }", "Subscription/AwaitsLateSettles"},
	{"a later row passes a filled gap", gaps, "quiet = min(quiet, lane.final)", "if !$on { $old }", "Subscription/AwaitsLateSettles"},
	{"no gap closes", gaps, "closed := min(g.from(final), start)", "$old; if $on { closed = 0 }", "Subscription/DeadRelaysLaneIsFreed"},
	{"no lane is freed", "relay/purge.go", "r.freeAbandoned(ctx)", "if !$on { $old }", "Subscription/DeadRelaysLaneIsFreed"},
	{"a discard is wanted", poll, "string(outcome) == dialect.Published", "($old || $on)", "Subscription/EachHandlesItsTopics"},
	{"only one topic is wanted", poll, "nth >= 0", "$old && !($on && nth > 0)", "Subscription/EachHandlesItsTopics Subscription/OutlastsKills"},
	{"a standby never reads", "publish/subscription/follow.go", "now.Sub(idle) >= takeOverAfter || now.Sub(moved) >= idleReport", "($old) && !$on", "Subscription/SubscriberGoesBack"},
	{"no start", resume, "since := f.feed.From(f.start)", "$old; if $on { since = 0 }", "Subscription/StartsLate"},
	{"a new topic joins the others", resume, "t.mark = f.markAt(first)", "$old; if $on { t.mark = f.topics[0].mark }", "Subscription/StartsLate"},

	{"the log never changes", "internal/operators/donelog/reader.go", "row.At == at", "$old || $on", "Subscription/ProducerGoesBack"},
	{"no look back", feed, "r.Place, err = f.Seek(ctx, since)", "if $on { since = from.At + 1 }; $old", "Subscription/ProducerGoesBack"},
	{"a number is a place", feed, "same := generation == f.Generation", "$old; if $on { r.Place = row; return r, nil }", "Restore/SubscribersGoOn Subscription/ProducerGoesBack"},

	{"a purge spares nothing", unread, "return pos >= u.from", "$old && !$on", "Subscription/ClockSetBack Subscription/NoRetentionMissesNothing Subscription/PurgeAwaitsTheSlowest"},
	{"a purge awaits one subscriber", unread, "rows, err := u.tables.After(ctx, slowest-1, 2)", "if $on { slowest = subscribers[len(subscribers)-1].Pos }; $old", "Subscription/PurgeAwaitsTheSlowest"},
	{"no cap", unread, "u.now.Sub(time.UnixMicro(at)) < u.MaxLag", "($old || $on)", "Subscription/OverrunIsACountedLoss"},
	{"the cap shortens the retention", purge, "return &Purge{", "if $on { age = min(age, 7*24*time.Hour) }; $old", "Subscription/OverrunIsACountedLoss"},
	{"days go unread", unread, "func (u *unread) cutDays(ctx context.Context, age time.Duration) (time.Duration, error) {", "$old if $on { u.MaxLag = 0 };", "Subscription/DroppedDaysSpareUnread"},
	{"days go without a cut", unread, "return age, MarkCut(", "if $on { return age, nil }; $old", "Subscription/DroppedDaysSpareUnread"},
	{"no retention keeps nothing", "relay/purge.go", "r.controls.logged.Load() || !r.reportGap(ctx)", "!$on && $old", "Subscription/NoRetentionMissesNothing"},
	{"nobody is removed", "internal/operators/control/subscribers.go", "return sqlrepair.New(e.SQL(), db).DeleteReport(", "if $on { return nil }; $old", "Subscription/RemovedHoldsNothing"},

	{"an overrun is no loss", resume, "case to.Purged > 0", "$old && !$on", "Subscription/OverrunIsACountedLoss Subscription/RemovedHoldsNothing"},
	{"a loss is counted short", feed, "r.Purged, from = cut.Pos-from.Pos, cut", "$old; if $on { r.Purged-- }", "Subscription/OverrunIsACountedLoss"},
	{"a missing position is no loss", resume, "case to.Unsure", "$old && !$on", "Subscription/UnmarkedPurgeIsALoss"},
	{"every rewind is a loss", feed, "older.Pos == 0", "($old || $on)", "Subscription/ProducerGoesBack"},

	{"a move leaves unread rows", "move/subscribers.go", "row.At < since", "$old && !$on", "Move/RefusesToLeaveUnread"},
	{"a move leaves the subscribers", "move/subscribers.go", "return p.Report(", "if $on { return nil }; $old", "Move/CarriesSubscribers"},
}

// envMutant names the mutant that a test binary runs.
const envMutant = "OUTBOX_TEST_MUTANT"

// TestMutants builds this package's tests with all mutants, and runs them with one at a time. Each scenario of the recovery
// and of subscriptions must fail with some mutant, and pass with none.
func TestMutants(t *testing.T) {
	storetest.NeedMutants(t)
	if name := os.Getenv(envMutant); name != "" {
		runMutant(t, name)
		return
	}
	binary := buildMutants(t)
	for _, m := range append([]mutant{{name: "none"}}, mutants...) {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), binary, "-test.run=^TestMutants$", "-test.v")
			cmd.Env = append(os.Environ(), envMutant+"="+m.name)
			out, err := cmd.CombinedOutput()
			if t.Logf("%s", out); err != nil {
				t.Error(err)
			}
		})
	}
	for _, s := range conformance.Scenarios() {
		area, _, _ := strings.Cut(s.Name, "/")
		runsHere := !slices.Contains(s.Needs, conformance.Partitions) && s.Name != "Subscription/OpenProducerDelaysNobody"
		if runsHere && slices.Contains([]string{"CatchUp", "Log", "Subscription", "Verify"}, area) && !slices.Contains(detectors(), s.Name) {
			t.Errorf("no mutant makes %s fail", s.Name)
		}
	}
}

// detectors returns the scenarios that some mutant must fail.
func detectors() (names []string) {
	for _, m := range mutants {
		names = append(names, strings.Fields(m.fails)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// buildMutants returns the path of the test binary. It changes no file of the module.
func buildMutants(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	must(t, err)
	sources := make(map[string]string)
	for _, m := range mutants {
		path := filepath.Join(root, m.file)
		if sources[path] == "" {
			text, err := os.ReadFile(path)
			must(t, err)
			sources[path] = string(text)
		}
		if n := strings.Count(sources[path], m.old); n != 1 {
			t.Fatalf("%s: %s has %q %d times, want once", m.name, m.file, m.old, n)
		}
		replacement := strings.NewReplacer("$old", m.old, "$on", fmt.Sprintf("(mutant == %q)", m.name)).Replace(m.replacement)
		sources[path] = strings.Replace(sources[path], m.old, replacement, 1)
		dir := filepath.Dir(path)
		sources[filepath.Join(dir, "mutant.go")] = fmt.Sprintf("package %s\nimport \"os\"\nvar mutant = os.Getenv(%q)\n", filepath.Base(dir), envMutant)
	}
	folder, replace := t.TempDir(), make(map[string]string)
	for path, text := range sources {
		replace[path] = filepath.Join(folder, fmt.Sprint(len(replace), ".go"))
		must(t, os.WriteFile(replace[path], []byte(text), 0o600))
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	overlay, binary := filepath.Join(folder, "overlay.json"), filepath.Join(folder, "mutants.exe")
	must(t, os.WriteFile(overlay, text, 0o600))
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", binary).CombinedOutput(); err != nil {
		t.Fatalf("build the mutants: %v\n%s", err, out)
	}
	return binary
}

// runMutant runs a mutant's scenarios. Without a mutant of that name, it runs those of all.
func runMutant(t *testing.T, name string) {
	t.Helper()
	names, want := detectors(), conformance.Passed
	if i := slices.IndexFunc(mutants, func(m mutant) bool { return m.name == name }); i >= 0 {
		names, want = strings.Fields(mutants[i].fails), conformance.Failed
	}
	for _, r := range results(t, sqlite.New(), names...) {
		if t.Logf("%s is %s: %.300q", r.Name, r.Status, r.Reason+r.Got); r.Status != want {
			t.Errorf("%s is %s, want it %s", r.Name, r.Status, want)
		}
	}
}

// results runs scenarios with small loads.
func results(t *testing.T, d dialect.Dialect, names ...string) []conformance.Result {
	t.Helper()
	target := filetarget.New(t.TempDir(), sqlite.Open)
	target.Dialect, target.Short = d, true
	target.MoveTo = new(filetarget.New(t.TempDir(), sqlite.Open))
	report, err := conformance.Check(t.Context(), target, conformance.Options{Match: regexp.MustCompile("^(" + strings.Join(names, "|") + ")$")})
	must(t, err)
	if len(report.Results) != len(names) {
		t.Fatalf("only %d of the scenarios %q exist", len(report.Results), names)
	}
	return report.Results
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
