package sim

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// statements is the time that the guarantee leaves to the simulated database: for each call, and once more.
const statements = 50 * ms

// cause is a row of guarantee 9. Those below causes add to a message's bound while they apply.
type cause int

const (
	ownClass cause = iota
	otherLanes
	noRoom
	noCall
	fewCalls
	failingLane
	paused
	causes
)

const (
	isNew = causes + iota
	isRetry
	probe
	crashed
	suspect
)

// situation holds the quantities that the guarantee names.
type situation struct {
	relay.Config
	lanes, classes int
	ahead, windows int           // the messages of its class, itself included, and the windows that are ahead in its lane
	call, anyCall  time.Duration // the longest call of its class, and of any class
	outage         time.Duration
}

func (s *situation) poll() time.Duration { return s.PollMax * 5 / 4 }

func times(n int, d time.Duration) time.Duration { return time.Duration(n) * d }

// guarantee is the table of guarantee 9. TestBoundsAreTheGuarantees keeps it equal to the manual's.
var guarantee = [...]struct {
	when, text string
	wait       func(s *situation) time.Duration
}{
	isNew:   {"it is new", "a poll", func(s *situation) time.Duration { return s.poll() }},
	isRetry: {"it is a due retry", "two polls", func(s *situation) time.Duration { return 2 * s.poll() }},
	probe:   {"that retry's class is paused", "`BreakerMax`", func(s *situation) time.Duration { return s.BreakerMax }},
	paused: {"its other retries keep failing too", "20 × `BreakerMax`, and thrice the outage so far", func(s *situation) time.Duration {
		return 20*s.BreakerMax + 3*s.outage
	}},
	ownClass: {"its class is busy, or quick ones are ahead", "a call per lane, per message ahead in its lane", func(s *situation) time.Duration {
		return times(s.lanes*s.ahead, s.call)
	}},
	otherLanes: {"other lanes have a backlog", "`Turn` and two polls, per `Workers` lanes", func(s *situation) time.Duration {
		return times((s.lanes-1)/s.Workers+1, s.Turn+2*s.poll())
	}},
	noRoom: {"other classes fill its window", "1 s and the longest call, per window", func(s *situation) time.Duration {
		return times(s.windows+1, time.Second+s.anyCall)
	}},
	noCall: {"they take all calls", "the longest call", func(s *situation) time.Duration { return s.anyCall }},
	fewCalls: {"classes have under four calls each", "two longest calls per class, before each call", func(s *situation) time.Duration {
		return times(2*s.classes*s.lanes*s.ahead, s.anyCall)
	}},
	failingLane: {"its lane has failures, and `status` lists other relays", "`Turn`, five polls and the longest call", func(s *situation) time.Duration {
		return s.Turn + 5*s.poll() + s.anyCall
	}},
	crashed: {"its relay crashed or stopped", "`Lease`", func(s *situation) time.Duration { return s.Lease }},
	suspect: {"[suspects](#faults) are tried", "2 × `Turn` and the longest call, each", func(s *situation) time.Duration { return 2*s.Turn + s.anyCall }},
}

// The manual has exactly these rows, and its figures are those of the default settings.
func TestBoundsAreTheGuarantees(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(manual), "## 9. Progress\n")
	text, _, _ = strings.Cut(text, "\n## ")
	r, err := relay.New(newWorld(t, 0).box, relay.PublisherFunc(nil), relay.Config{})
	if err != nil {
		t.Fatal(err)
	}
	example := situation{Config: r.Config(), lanes: 8, anyCall: r.Config().PublishTimeout}
	for _, row := range guarantee {
		figure := "–" // it depends on the traffic
		if wait := row.wait(&example); wait > 0 {
			figure = fmt.Sprint(wait.Seconds())
		}
		if line := fmt.Sprintf("\n%s | %s | %s\n", row.when, row.text, figure); !strings.Contains(text, line) {
			t.Errorf("guarantee 9 lacks the row %q", line)
		}
	}
	if rows := strings.Count(text, " | ")/2 - 1; rows != len(guarantee) {
		t.Errorf("guarantee 9 has %d rows, and the simulation checks %d", rows, len(guarantee))
	}
	if n := len(strings.Fields(strings.NewReplacer("|", "", "---", "", "×", "", "–", "").Replace(text))); n > 200 {
		t.Errorf("guarantee 9 has %d words, want at most 200", n)
	}
}
