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
	probe:   {"that retry's [class](scheduling.md) is paused", "`BreakerMax`", func(s *situation) time.Duration { return s.BreakerMax }},
	paused: {"its other retries keep failing", "20 × `BreakerMax` + 3 × outage", func(s *situation) time.Duration {
		return 20*s.BreakerMax + 3*s.outage
	}},
	ownClass: {"its class, or a quick class, is busy", "lanes × messages ahead in its lane × their call", func(s *situation) time.Duration {
		return times(s.lanes*s.ahead, s.call)
	}},
	otherLanes: {"other lanes have a backlog", "(`Turn` + two polls) × lanes / `Workers`", func(s *situation) time.Duration {
		return times((s.lanes-1)/s.Workers+1, s.Turn+2*s.poll())
	}},
	noRoom: {"slow classes fill its [window](glossary.md)", "1 s + a call, per window ahead", func(s *situation) time.Duration {
		return times(s.windows+1, time.Second+s.anyCall)
	}},
	noCall: {"no call is free", "a call", func(s *situation) time.Duration { return s.anyCall }},
	fewCalls: {"classes have under four calls each", "two calls per class, per call or window ahead", func(s *situation) time.Duration {
		return times(2*s.classes*(s.lanes*s.ahead+s.windows), s.anyCall)
	}},
	failingLane: {"its lane has failures, and `status` lists other relays", "`Turn` + five polls + a call", func(s *situation) time.Duration {
		return s.Turn + 5*s.poll() + s.anyCall
	}},
	crashed: {"its relay is gone", "`Lease`", func(s *situation) time.Duration { return s.Lease }},
	suspect: {"[suspects](#faults) are tried", "2 × `Turn` + a call, each", func(s *situation) time.Duration { return 2*s.Turn + s.anyCall }},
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
	if n := len(strings.Fields(text)); n > 200 {
		t.Errorf("guarantee 9 has %d words, want at most 200", n)
	}
}
