package sourcetest

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

func TestSoundSourcePasses(t *testing.T) {
	level.Long(t, "runs the whole suite")
	t.Parallel()
	target := targetWith(t, "")
	target.Watch, target.Patience = 50*time.Millisecond, 3*time.Minute
	Run(t, target)
}

func TestSoundTrackingSourcePasses(t *testing.T) {
	level.Long(t, "runs the whole suite")
	t.Parallel()
	target := trackingTargetWith(t, "")
	target.Watch, target.Patience = 50*time.Millisecond, 3*time.Minute
	target.CutBack = nil
	Run(t, target)
}

func TestWrappedSinkPasses(t *testing.T) {
	level.Long(t, "repeats scenarios of the suite")
	t.Parallel()
	target := trackingTargetWith(t, wrapsItsSink)
	target.Watch, target.Patience = 50*time.Millisecond, 3*time.Minute
	target.CutBack, target.Outbox = nil, nil
	Run(t, target)
}

// A catch names a scenario that must fail a source with a flaw, and words of the finding.
type catch struct {
	flaw              flaw
	scenario, finding string
}

var catches = []catch{
	{"trims bodies", "Content/EventsAreExact", "payload was sent as"},
	{"drops garbage", "Content/NothingIsDropped", "delivery 1 of the body"},
	{"drops headers", "Content/NothingIsDropped", "in Headers"},
	{"invents IDs", "Content/IDsAreStable", "different IDs or topics"},
	{"hashes IDs", "Content/IDsAreStable", "two equal messages"},
	{"uses positions as IDs", "Content/IDsAreNotReused", "both have the ID"},
	{"reorders", "Order/KeysInSequence", "left a gap"},
	{"takes one at a time", "Order/Batches", "its own call of Store"},
	{"waits for a full batch", "Order/Batches", "when the last comes alone"},
	{"acknowledges first", "Ack/OnlyAfterStore", "left a gap"},
	{"never acknowledges", "Ack/EndsRedelivery", "came again"},
	{"acknowledges a failure", "Store/FailureLosesNothing", "left a gap"},
	{"ignores a failure", "Store/FailureLosesNothing", "Receive to return"},
	{"hides errors", "Store/FailureLosesNothing", "returned nil"},
	{"tells its secret", "Store/FailureLosesNothing", "Target.Secret"},
	{"stores concurrently", "Store/BlockLosesNothing", "left a gap"},
	{"takes everything", "Store/BlockLimitsIntake", "the source took"},
	{"competes with other instances", "Instances/ComeAndGo", "left a gap"},
	{"competes with other instances", "Instances/OneBlocks", "instance 2 left a gap"},
	{"competes with other instances", "Instances/OneStalls", "instance 2 left a gap"},
	{"never unlocks", "Instances/OneStops", "after the first instance stopped"},
	{"has a lock that does not expire", "Instances/OneIsCutOff", "while the first instance is cut off"},
	{"has a lock that does not expire", "Instances/OneStalls", "while the first instance stands still"},
	{"connects only once", "Instances/OneIsCutOff", "alone again"},
	{"skips messages when it reconnects", "Network/CutIsRepaired", "after a cut"},
	{"has no timeout", "Network/HalfOpenIsNoticed", "lead nowhere"},
	{"acknowledges first", "Outage/Restart", "left a gap"},
	{"reports before it connects", "Outage/DownAtTheStart", "Waiting"},
	{"connects only once", "Outage/DownAtTheStart", "when the broker is up"},
	{"mends headers", "Content/HeadersAreExact", "in Headers"},
	{"chokes", "Content/HardMessageStopsNothing", "around a hard message"},
	{"drops keys", "Order/BrokersKey", "has the Key"},
	{"hides losses", "Loss/TrimIsReported", "a loss to be reported"},
	{"hides losses", "Loss/TrimBeforeTheFirstMessage", "a loss to be reported"},
	{"miscounts losses", "Loss/TrimIsReported", "19 unread messages"},
	{"invents losses", "Loss/NoneIsInvented", "there was none"},
	{"hides losses", "Position/Vanished", "a loss to be reported"},
	{"starts over", "Position/Vanished", "from before Past.Resume"},
	{"hides losses", "Position/BeyondTheEnd", "a loss to be reported"},
	{"hides losses", "Position/Shared", "a loss to be reported"},
	{"misdates losses", "Receiver/RestoreWhileIdle", "of the span that the notice names"},
	{"reorders", "Receiver/NoFalseAlarm", "out of order"},
	{"reports once", "Waiting/IsReported", "Waiting twice"},
	{"always reports zero", "Waiting/FollowsTheBacklog", "report a backlog"},
	{"never reports zero", "Waiting/FollowsTheBacklog", "nothing waits"},
	{"stays connected", "Stop/Disconnects", "the connections to close"},
	{"ignores its context", "Stop/WithoutTheBroker", "did not return"},
	{"ignores its start", "Start/BehindAWrapper", "from before its start"},
	{"ignores its start", "Start/AtATime", "from before its start"},
	{"shows its secret", "String/HasNoSecret", "Target.Secret"},
}

// trackingCatches are for a source that keeps a position.
var trackingCatches = []catch{
	{"trusts its group", "Restore/WhileBusy", "left a gap"},
	{"fails when refused", "Restore/WhileBusy", "a position was elsewhere"},
	{"needs traffic", "Restore/WhileIdle", "after the database went back"},
	{"suspects every lead", "Restore/WhileIdle", "there was none"},
	{"trusts its group", "Restore/WhileStopped", "after the database went back"},
	{"trusts its group", "Restore/TwoInstances", "left a gap"},
	{"rewinds once", "Restore/Twice", "after the database went back"},
	{"adopts any group", "Restore/BeforeTheFirstPosition", "after the database went back"},
	{"adopts any group", "Restore/WithoutPositions", "a repair, or a loss"},
	{"trusts its group", "Restore/BringsBackASkip", "after the database went back"},
	{"trusts its group", "Restore/BeyondRetention", "a loss to be reported"},
	{"trusts the identity", "Position/Cloned", "a loss to be reported"},
	{"knows only itself", "Position/NoFalseAlarm", "there was none"},
	{"ignores marks", "Position/Skip", "read again"},
	{"ignores marks", "Position/Stale", "read again"},
	{"suspects every lead", "Position/Stale", "there was none"},
	{"writes while idle", "Position/RestsWhileIdle", "keeps writing"},
	{"must catch up first", "Loss/BeforeCatchingUp", "a loss to be reported"},
	{"trusts its group", "Receiver/RestoreWhileBusy", "a repair, or a notice"},
	{"suspects every lead", "Receiver/RestoreWhileBusy", "there was none"},
	{"needs traffic", "Receiver/RestoreWhileIdle", "a repair, or a notice"},
	{"knows only itself", "Receiver/NoFalseAlarm", "there was none"},
}

func named(name string) check {
	return suite().Select(regexp.MustCompile("^" + name + "$")).Scenarios[0]
}

func TestBrokenSourcesFail(t *testing.T) {
	level.Long(t, "runs scenarios on each broken source")
	t.Parallel()
	testCatches(t, catches, targetWith)
	testCatches(t, trackingCatches, trackingTargetWith)
}

// A slow machine may hide a flaw or cause another finding, so each try has more time than the last.
func testCatches(t *testing.T, catches []catch, targetWith func(*testing.T, flaw) Target) {
	var running sync.WaitGroup
	for _, c := range catches {
		running.Go(func() {
			t.Run(string(c.flaw)+"/"+c.scenario, func(t *testing.T) {
				var r scenario.Result
				for patience := time.Second; patience < 2*time.Minute; patience *= 3 {
					target := targetWith(t, c.flaw)
					target.Patience, target.Watch = patience, patience/5
					if r = named(c.scenario).try(t.Context(), &target); r.Status == scenario.Failed && strings.Contains(r.Got, c.finding) {
						return
					}
					t.Logf("with a patience of %v: %s: %s", patience, r.Status, r.Got)
				}
				t.Errorf("the scenario has %s; want the finding %q", r.Status, c.finding)
			})
		})
	}
	running.Wait()
}

func TestEachScenarioCatchesAFlaw(t *testing.T) {
	t.Parallel()
	for _, s := range suite().Scenarios {
		if !slices.ContainsFunc(slices.Concat(catches, trackingCatches), func(c catch) bool { return c.scenario == s.name }) {
			t.Errorf("no broken source fails %s", s.name)
		}
	}
}

func TestMissingHooksSkip(t *testing.T) {
	t.Parallel()
	target := targetWith(t, "")
	target.Network, target.Kill, target.Recreate = nil, nil, nil
	target.Outbox = nil
	for name, hook := range map[string]string{
		"Instances/OneStalls": "Target.Network", "Outage/Restart": "Target.Kill", "Content/IDsAreNotReused": "Target.Recreate",
		"Receiver/NoFalseAlarm": "Target.Outbox",
	} {
		if r := named(name).try(t.Context(), &target); r.Status != scenario.Skipped || !strings.Contains(r.Reason, hook) {
			t.Errorf("%s has %s (%s); want a skip that names %s", name, r.Status, r.Reason, hook)
		}
	}
}

func TestKnown(t *testing.T) {
	t.Parallel()
	const name = "String/HasNoSecret"
	for f, want := range map[flaw]scenario.Status{"shows its secret": scenario.Known, "": scenario.Failed} {
		target := targetWith(t, f)
		target.Known = map[string]string{name: "a reason"}
		if r := named(name).try(t.Context(), &target); r.Status != want {
			t.Errorf("with the flaw %q, the status is %s; want %s", f, r.Status, want)
		}
	}
	misspelled := targetWith(t, "")
	misspelled.Known = map[string]string{"String/Secret": "a reason"}
	for _, target := range []Target{{}, misspelled} {
		if _, err := target.withDefaults(); err == nil {
			t.Errorf("an invalid target was accepted: %+v", target)
		}
	}
}
