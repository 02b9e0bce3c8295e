package statusreport_test

import (
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// subscribers returns a report of list, with a MaxLag of ten hours.
func subscribers(list ...outbox.Subscriber) statusreport.Subscribers {
	return statusreport.Subscribers{Subscribers: outbox.Subscribers{Enabled: true, MaxLag: 10 * time.Hour, List: list}}
}

func TestSubscribersAtRisk(t *testing.T) {
	s := subscribers(
		outbox.Subscriber{Name: "idle", LastRead: 30 * time.Second},
		outbox.Subscriber{Name: "half", Lag: 5 * time.Hour, LastRead: 5 * time.Hour},
		outbox.Subscriber{Name: "slow", Lag: 6*time.Hour + 10*time.Second, LastRead: time.Second},
		outbox.Subscriber{Name: "late", Lag: 11 * time.Hour, LastRead: 12 * time.Hour},
		outbox.Subscriber{Name: "-a b", Overrun: true, LastRead: 20 * time.Hour},
	)
	var states []string
	for _, sub := range s.List {
		states = append(states, s.State(sub))
	}
	if want := []string{"reading", "silent", "behind", "behind", "overrun"}; !slices.Equal(states, want) {
		t.Errorf("the states are %q, want %q", states, want)
	}
	want := []statusreport.Risk{
		{State: "overrun", Text: `subscriber "-a b" is overrun: the purge has deleted messages that it had not read; it last read 20h ago: start it, or see its log; ` +
			"if it is abandoned, run `outbox subscribers --remove '-a b' --prefix shop`"},
		{State: "behind", Text: `subscriber "late" lags 11h, and the purge no longer waits for it; it last read 12h ago: start it, or see its log; ` +
			"if it is abandoned, run `outbox subscribers --remove late --prefix shop`"},
		{State: "behind", Text: `subscriber "slow" lags 6h, and the purge waits for it only another 4h; see its status and its log; ` +
			"if it is abandoned, run `outbox subscribers --remove slow --prefix shop`"},
	}
	if got := s.Risks(shell.Place{Flags: " --prefix shop"}); !slices.Equal(got, want) {
		t.Errorf("the risks are\n%q, want\n%q", got, want)
	}
	if got, want := s.Summary(), `5 subscribers, the slowest "late": lag 11h, last read 12h ago`; got != want {
		t.Errorf("the summary is %q, want %q", got, want)
	}
}
