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
	behindBulk
	behindTenant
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
	isNew:   {"the message is new", "one poll", func(s *situation) time.Duration { return s.poll() }},
	isRetry: {"the message is a retry that is due", "two polls", func(s *situation) time.Duration { return 2 * s.poll() }},
	probe:   {"an outage has opened the breaker of its class", "`BreakerMax`", func(s *situation) time.Duration { return s.BreakerMax }},
	paused: {"other retries of its class keep failing", "20 × `BreakerMax` + 3 × the outage's length", func(s *situation) time.Duration {
		return 20*s.BreakerMax + 3*s.outage
	}},
	ownClass: {"messages of its class, of a quick topic or of a [mix of types](scheduling.md#backlogs) are ahead of it", "lanes × the messages ahead in its lane × the time of their call", func(s *situation) time.Duration {
		return times(s.lanes*s.ahead, s.call)
	}},
	otherLanes: {"other lanes have a backlog", "(`Turn` + two polls) × lanes / `Workers`", func(s *situation) time.Duration {
		return times((s.lanes-1)/s.Workers+1, s.Turn+2*s.poll())
	}},
	noRoom: {"messages of slow classes fill its lane's window", "1 s + one call, for each window ahead", func(s *situation) time.Duration {
		return times(s.windows+1, time.Second+s.anyCall)
	}},
	behindBulk: {"another type's [backlog](scheduling.md#backlogs) is ahead of it, in a consumer", "1 s + one call + 0.1 s for each window ahead", func(s *situation) time.Duration {
		return time.Second + s.anyCall + times(s.windows, 100*ms)
	}},
	behindTenant: {"a [noisy tenant](scheduling.md#tenants) has a backlog in its lane", "`Turn` + 1 s + two calls + 0.1 s for each window ahead", func(s *situation) time.Duration {
		return s.Turn + time.Second + 2*s.anyCall + times(s.windows, 100*ms)
	}},
	noCall: {"all the relay's calls are in use", "one call", func(s *situation) time.Duration { return s.anyCall }},
	fewCalls: {"the relay has fewer than four calls for each class", "two calls × classes, for each call or window ahead", func(s *situation) time.Duration {
		return times(2*s.classes*(s.lanes*s.ahead+s.windows), s.anyCall)
	}},
	failingLane: {"messages fail in its lane, and `status` lists other relays", "`Turn` + five polls + one call", func(s *situation) time.Duration {
		return s.Turn + 5*s.poll() + s.anyCall
	}},
	crashed: {"the relay that owns its lane has died", "`Lease`", func(s *situation) time.Duration { return s.Lease }},
	suspect: {"[suspects](scheduling.md#crashes) of a crash are tried first", "2 × `Turn` + one call, for each suspect", func(s *situation) time.Duration { return 2*s.Turn + s.anyCall }},
}

// The manual has exactly these rows, and its figures are those of the default settings.
func TestBoundsAreTheGuarantees(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/internals/progress.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(manual), "## The bounds\n")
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
			t.Errorf("progress.md lacks the row %q", line)
		}
	}
	if rows := strings.Count(text, " | ")/2 - 1; rows != len(guarantee) {
		t.Errorf("progress.md has %d rows, and the simulation checks %d", rows, len(guarantee))
	}
}
