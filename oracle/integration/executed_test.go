package integration_test

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

// TestEveryStatementIsExecuted fails for each statement that the operations below have not
// run with success. A new statement needs an operation here.
func TestEveryStatementIsExecuted(t *testing.T) {
	// Lists of any length are one statement. Migrate adds a hint that the steps' SQL lacks.
	repeats := regexp.MustCompile(`(, :|, \(:, :\))+| /\*\+ DISABLE_PARALLEL_DML \*/`)
	bind := regexp.MustCompile(`:\d+`)
	shape := func(text string) string { return repeats.ReplaceAllString(bind.ReplaceAllString(text, ":"), "") }
	executed := map[string]bool{"COMMIT": true} // Migrate commits through the driver

	f := unmigrated(t, standInDSN(t))
	connector := ora.Connector{DSN: f.DSN, Dial: dial, Executed: func(text string) { executed[shape(text)] = true }}
	f.DB = guard.Pool(connector)
	defer f.DB.Close()
	f.Migrate()
	for _, operations := range []func(){f.everything, f.CheckLongExcept, f.deadLetters, f.revisions, f.CheckContent, f.views, f.CheckRoster, f.CheckLostID} {
		operations()
		f.Clear()
	}
	f.Exec(`TRUNCATE TABLE {meta}`)
	f.Migrate()
	unqualified := f.in(t)
	unqualified.Tables.Schema = ""
	unqualified.Bind()
	_, _ = unqualified.Store.(dialect.Roster).Relays(t.Context(), f.DB) // the session's schema has no tables
	f.Exec(`ALTER TABLE {done} NOLOGGING`)
	f.Inspect()
	f.DB = guard.Pool(altered{connector, []string{parallelDML, ignoreHints}})
	defer f.DB.Close()
	f.CheckRoster()
	for name, text := range f.statements() {
		if !executed[shape(text)] {
			t.Errorf("%s was not executed", name)
		}
	}
}

// statements returns all statements by name. It reads them from the golden file, where each
// filter has all its conditions.
func (f *fixture) statements() map[string]string {
	golden, err := os.ReadFile("../testdata/statements.sql")
	f.OK(err)
	ours := strings.NewReplacer(`"Odd x"`, quote(f.Tables.Schema), `"ORDER`, `"OUTBOX`,
		fmt.Sprint("LEVEL <= ", storetest.GoldenLanes), fmt.Sprint("LEVEL <= ", lanes))
	all := map[string]string{}
	for _, m := range regexp.MustCompile(`(?ms)^-- (\w+) --\n(.*?)\n\n`).FindAllStringSubmatch(string(golden), -1) {
		all[m[1]] = ours.Replace(m[2])
	}
	f.Is("statements in the golden file", len(all), reflect.ValueOf(f.Store).Elem().FieldByName("sql").NumField())
	for _, step := range f.Store.Steps() {
		for i, text := range f.step(step.Version) {
			all[fmt.Sprintf("statement %d of step %d", i+1, step.Version)] = text
		}
	}
	return all
}

func TestRoster(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) { f.role(t, conformance.Relay).CheckRoster() })
}

// deadLetters requeues a message with a key and one that was never ready.
func (f *fixture) deadLetters() {
	m := storetest.Message("ready", storetest.Key(0))
	twin := m
	twin.Topic, twin.Delay = "twin", time.Nanosecond
	f.Insert(m, twin)
	lease := f.Claim(1, "me")
	_, _, err := f.Store.Surface(f.Context(), f.DB, lease, 9)
	f.OK(err)
	f.Settle(lease, dialect.Settlement{Failed: failures(f.Refs("ready"))})
	f.Is("parked", f.Parked(), "[ready:dead* twin:dead]")
	_, err = f.Store.Requeue(f.Context(), f.DB, dialect.Filter{All: true}, 9)
	f.OK(err)
	f.Is("parked", f.Parked(), "[ready:retry* twin:scheduled]")
	f.Is("paused", f.Due(dialect.Limit{Rows: 9, Paused: []string{"ready"}}), "[]")
}

func (f *fixture) revisions() {
	ctx, reviser, tx := f.Context(), f.Store.(dialect.Reviser), f.Begin()
	at := dialect.Revision{Key: "k", KeyHash: dialect.KeyHash("k"), Number: 1}
	messages := []dialect.Message{storetest.Message("a", "k"), storetest.Message("b", "k"), storetest.Message("c", "k")}
	messages[2].Payload = make([]byte, 2001)
	_, err := reviser.Revise(ctx, tx, messages, []dialect.Run{{Key: at.Key, KeyHash: at.KeyHash, First: 1, Messages: []int{0, 1, 2}}})
	f.OK(err)
	_, err = reviser.Advance(ctx, tx, "me", at)
	f.OK(err)
	f.OK(tx.Commit())
	f.Is("revisions", f.List(`SELECT revision FROM {ready} ORDER BY seq`), "[1 2 3]")
	last, err := reviser.Progress(ctx, f.DB, "me", at)
	f.OK(err)
	f.Is("progress", last, 1)
}

func (f *fixture) views() {
	ctx, viewer, auditor := f.Context(), f.Store.(dialect.Viewer), f.Store.(dialect.Auditor)
	lease := f.PrepareWrites()
	row := f.Ref(storetest.Key(0) + ".ready")
	f.Settle(lease, dialect.Settlement{Archive: true, Published: []dialect.Ref{row}})
	f.OK(auditor.WriteAudit(ctx, f.DB, dialect.AuditEntry{Who: "me", Action: "a", Selection: "s"}))
	actions, err := auditor.Audit(ctx, f.DB, 1<<62, 9)
	f.OK(err)
	states, err := viewer.ViewLanes(ctx, f.DB)
	f.OK(err)
	done, err := viewer.ViewDone(ctx, f.DB, 9)
	f.OK(err)
	reasons, err := viewer.ViewReasons(ctx, f.DB, 9)
	f.OK(err)
	places, err := viewer.ViewMessage(ctx, f.DB, row.ID)
	f.OK(err)
	purgeable, err := f.Store.Purgeable(ctx, f.DB, 0, 9)
	f.OK(err)
	f.Is("rows", []int{len(actions), len(states), len(done), len(reasons), len(places), purgeable}, []int{1, lanes, 1, 2, 1, 1})
}
