package serve

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
)

func TestShopCountsShowStandstill(t *testing.T) {
	for name, test := range map[string]struct {
		now  *outbox.Stats // the current counts; 10 messages were ready before
		want readiness.Backlog
	}{
		"unknown":        {nil, readiness.Backlog{}},
		"empty":          {&outbox.Stats{Retry: 3}, readiness.Backlog{}},
		"overdue":        {&outbox.Stats{Retry: 3, OldestReady: time.Hour}, readiness.Backlog{Waits: true}},
		"steady":         {&outbox.Stats{Ready: 20, OldestReady: time.Second}, readiness.Backlog{Waits: true}},
		"drains":         {&outbox.Stats{Ready: 9, OldestReady: time.Hour}, readiness.Backlog{Waits: true}},
		"stands":         {&outbox.Stats{Ready: 10, OldestReady: time.Hour}, readiness.Backlog{Waits: true, Stands: true}},
		"clock set back": {&outbox.Stats{Ready: 11, OldestReady: -time.Hour}, readiness.Backlog{Waits: true, Stands: true}},
		"no age":         {&outbox.Stats{Ready: 10}, readiness.Backlog{Waits: true, Stands: true}},
	} {
		var c counts
		c.look(&outbox.Stats{Ready: 10})
		if got := c.look(test.now); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
