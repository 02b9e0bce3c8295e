package statusreport_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

func TestAdvisedCommandQuotesItsTopic(t *testing.T) {
	for topic, want := range map[string]string{"orders.v1": " --topic orders.v1", "": "", "$HOME": " --topic '$HOME'", "a\nb": ` --topic 'a'$'\n''b'`} {
		want = "see `outbox parked --state retry" + want + "`"
		if got := (statusreport.Waits{{Topic: topic}}).SeeRetries(); got != want {
			t.Errorf("topic %q: got %q, want %q", topic, got, want)
		}
	}
}

func TestAlsoLate(t *testing.T) {
	var waits statusreport.Waits
	for i, topic := range []string{"a", "b\n", "a", "", "b\n", "c", "d", "e", "f"} {
		waits = append(waits, statusreport.Waits{{Topic: topic, Age: time.Duration(9 - i)}}...)
	}
	for limit, want := range map[time.Duration]string{8: "", 4: `; also late: "b\n"`, 2: `; also late: "b\n", "c", "d"`, 0: `; also late: "b\n", "c", "d", and 2 more`} {
		if got := waits.AlsoLate(limit); got != want {
			t.Errorf("limit %d: got %q, want %q", limit, got, want)
		}
	}
}
