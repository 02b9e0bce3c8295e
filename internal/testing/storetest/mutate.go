package storetest

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/mutant"
)

// A Group names statements to mutate, and the suite's tests that run them. Spaces separate the names.
type Group struct {
	Statements, Tests string
	// Own holds further tests, by name.
	Own map[string]func(*Fixture)
	// Home returns the struct that holds a store's statements. By default, that is the store's field sql.
	Home func(dialect.Store) reflect.Value
}

// groups covers a relay's turn on every engine. Slow and random tests are left out.
var groups = []struct{ statements, tests string }{
	{"claim free own", "ClaimOneLane ClaimDoesNotWait OtherLanesLocked ClockSetBack"},
	{"lockLane", "OperatorWaitsForTheLane OtherLanesLocked"},
	{"fence extend release end lease", "OlderEpoch OtherLease OwnLane LostDuringSurface ReleaseWaits ThiefHasNotCommitted"},
	{"settle settleArchive", "OlderEpoch OtherLease OwnLane SettleRenews SettleOutcomes SettleNamedRows"},
	{
		"takenReady takenParked keysOfReady keysOfParked archiveOne archiveReady archiveParked deleteOne deleteReady " +
			"publishParked publishParkedArchive fail parkFailed failParked hold",
		"SettleOutcomes SettleNamedRows",
	},
	{"deleteParked", "SettleOutcomes SettleNamedRows SurfaceOneLane"},
	{"expire expireReady expireParked", "SettleExpired ExpiredReason SettleNamedRows"},
	{"unshelve chooseShelved", "Unshelve LostDuringUnshelve ThiefHasNotCommitted OtherLanesLocked"},
	{"shelved shelfHeads", "Unshelve"},
	{"lockEntry setEntry changeEntry deleteEntry", "Swap"},
	{"swapAll", "SwapAll SwapAllWaits"},
	{"cancel", "Cancel"},
	{"intact lockRange archiveRange deleteRange", "SettleRange SettleAroundProducer"},
	{"firstRows firstHeld demote promote", "Promote SettleOutcomes"},
	{"surfaceDue surfaceNeeded", "SurfaceOneLane OtherLease"},
	{"dueScheduled lockScheduled surfacedTwice scheduledIsReady", "SurfaceOneLane Surface CancelAndSurface"},
	{"surface", "SurfaceOneLane Surface LostDuringSurface ThiefHasNotCommitted CancelAndSurface"},
	{"due", "DueOneLane Due DueSeveralKeys DueDepthBesideNoKeys Unshelve PausedTopics PausedTypes"},
	{"dueHeads dueUnpaused readParked parkedBodies", "DueOneLane Due PausedTopics PausedTypes"},
	{"dueBarrier dueHeld", "DueSeveralKeys DueDepthBesideNoKeys DueOneLane Due"},
	{"readRound readLane", "ReadRound"},
	{"settleRound settleRoundArchive fenceRound renewRound archiveRound deleteRound", "SettleRound"},
	{"readySmall readyFew readyBodies chooseReady blocked", "ReadyPaths"},
	{"packed ready readyExcept boundReady chooseExcept", "ReadyPaths ReadyReach"},
}

// NeedMutants skips a test unless the flag -run names it. No level includes the mutants.
func NeedMutants(t *testing.T) {
	t.Helper()
	if !strings.Contains(flag.Lookup("test.run").Value.String(), "Mutants") {
		t.Skip("tests the store suite with changed statements; name it with -run Mutants")
	}
}

// Mutate changes one condition, bound or lock at a time in the statements of a relay's turn, and runs the suite against
// each change. It fails unless the surviving mutants are exactly those listed in testdata/mutants.txt.
//
// Each statement is a subtest. All share the outbox of f, which has no tables yet.
func Mutate(t *testing.T, f *Fixture) {
	var all []Group
	for _, g := range groups {
		all = append(all, Group{Statements: g.statements, Tests: g.tests})
	}
	MutateGroups(t, f, "testdata/mutants.txt", all...)
}

// MutateGroups is like [Mutate], for statements that only some servers of an engine get.
//
// harmlessFile lists the mutants that may survive. A line is "STATEMENTS: PART", or
// "STATEMENTS: PART -> CHANGE" for only one change. A final * stands for any text. A
// final " ?" marks a mutant that only some query plans expose. The comment before a line gives
// the reason.
func MutateGroups(t *testing.T, f *Fixture, harmlessFile string, groups ...Group) {
	f.Migrate()
	harmless, counts := f.readHarmless(harmlessFile), map[string]int{}
	for _, group := range groups {
		tests := group.tests()
		for name := range strings.FieldsSeq(group.Statements) {
			if len(group.pieces(f.Store, name)) == 0 {
				continue
			}
			t.Run(name, func(t *testing.T) {
				if test, failure := f.kill(tests, func(dialect.Store) {}); failure != nil {
					t.Fatalf("%s fails even without a mutation: %s", test, failure.text)
				}
				f.mutateStatement(t, group, name, tests, harmless[name], counts)
			})
			delete(harmless, name)
		}
	}
	for name := range harmless {
		t.Errorf("%s names the statement %s, which no group mutates", harmlessFile, name)
	}
	t.Logf("mutants: %d tried, %d killed, %d invalid, %d listed, %d survived",
		counts["tried"], counts["killed"], counts["invalid"], counts["listed"], counts["survived"])
}

// aboutData matches errors that valid statements cause. Any other error marks a mutant as invalid.
var aboutData = regexp.MustCompile(`(?i)constraint|duplicate|more than (one|1) row|Scan error|must not be negative|disappeared|ORA-0(0001|2290|1427)`)

func (f *Fixture) mutateStatement(t *testing.T, group Group, name string, tests []test, harmless []string, counts map[string]int) {
	unused := slices.Clone(harmless)
	for i, piece := range group.pieces(f.Store, name) {
		for _, m := range mutant.Of(*piece) {
			id := m.Part + " -> " + m.Change
			lists := func(line string) bool {
				prefix, open := strings.CutSuffix(line, "*")
				return line == id || line == id+" ?" || line == m.Part || open && strings.HasPrefix(id, prefix)
			}
			unused = slices.DeleteFunc(unused, lists)
			listed := slices.ContainsFunc(harmless, lists)
			test, failure := f.kill(tests, func(s dialect.Store) { *group.pieces(s, name)[i] = m.Text })
			outcome := "killed"
			switch {
			case failure == nil && listed:
				outcome = "listed"
			case failure == nil:
				outcome = "survived"
				t.Errorf("a mutant of %s survived: %s", name, id)
			case failure.hung:
				t.Fatalf("with the mutant %s: %s, the test %s hangs", name, id, test)
			case failure.err != nil && !aboutData.MatchString(failure.err.Error()):
				outcome = "invalid"
				t.Logf("invalid %s: %s: %v", name, id, failure.err)
			}
			if failure != nil && listed && !slices.Contains(harmless, id+" ?") {
				t.Errorf("%s: %s is listed as harmless, but %s fails: %s", name, id, test, failure.text)
			}
			counts["tried"]++
			counts[outcome]++
		}
	}
	for _, line := range unused {
		t.Errorf("%s: %s is listed as harmless, but does not exist", name, line)
	}
}

// kill runs tests on a changed store until one fails. It moves that test to the front,
// because it is likely to kill the next mutant too.
func (f *Fixture) kill(tests []test, change func(dialect.Store)) (string, *failure) {
	for i, test := range tests {
		f.Clear()
		g := *f
		g.change = change
		g.Bind()
		if failure := g.try(test.run); failure != nil {
			copy(tests[1:], tests[:i])
			tests[0] = test
			return test.name, failure
		}
	}
	return "", nil
}

func (g Group) tests() (list []test) {
	for name := range strings.FieldsSeq(g.Tests) {
		list = append(list, testNamed(name))
	}
	for _, name := range slices.Sorted(maps.Keys(g.Own)) {
		list = append(list, test{name, g.Own[name]})
	}
	return list
}

func testNamed(name string) test {
	for _, test := range tests {
		if test.name == name {
			return test
		}
	}
	panic("no test " + name)
}

// pieces returns the text of a store's statement, which may be split around a filter. It leaves out the head for
// filters with ids if that is only a copy, since a relay's turn has no such filter.
func (g Group) pieces(store dialect.Store, name string) (list []*string) {
	add := func(v reflect.Value) {
		if v.Kind() == reflect.String && (len(list) == 0 || v.String() != *list[0]) {
			list = append(list, (*string)(v.Addr().UnsafePointer()))
		}
	}
	home := reflect.ValueOf(store).Elem().FieldByName("sql")
	if g.Home != nil {
		home = g.Home(store)
	}
	v := home.FieldByName(name)
	add(v)
	if v.Kind() == reflect.Struct {
		for _, field := range v.Fields() {
			add(field)
		}
	}
	return list
}

// readHarmless returns the entries of a file by statement.
func (f *Fixture) readHarmless(file string) map[string][]string {
	text, err := os.ReadFile(filepath.Clean(file))
	f.OK(err)
	entries := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		names, entry, ok := strings.Cut(line, ": ")
		f.Is(fmt.Sprintf("%q has a colon", line), ok, true)
		for name := range strings.FieldsSeq(names) {
			entries[name] = append(entries[name], entry)
		}
	}
	return entries
}
