package statusreport

import (
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

func TestControlsExplainOnlyTheirOwnWaits(t *testing.T) {
	type (
		list  = []outbox.Control
		stats = outbox.Stats
	)
	retry := func(reason string, dueIn time.Duration) *outbox.Parked {
		m := outbox.Parked{DueIn: sql.Null[time.Duration]{V: dueIn, Valid: true}}
		m.Type, m.Reason = "t", reason
		return &m
	}
	var (
		all            = list{{Paused: true}}
		paused         = list{{Scope: outbox.Scope{Topic: "a"}, Paused: true}}
		pausedType     = list{{Scope: outbox.Scope{Type: "t"}, Paused: true}}
		pausedRoute    = list{{Scope: outbox.Scope{Destination: "d"}, Paused: true}}
		paced          = list{{Scope: outbox.Scope{Topic: "a"}, Rate: 1}}
		readyA, readyB = Waits{{Topic: "a", State: outbox.Ready, Age: time.Hour}}, Waits{{Topic: "b", State: outbox.Ready, Age: 2 * time.Minute}}
		retryA, retryB = Waits{{Topic: "a", State: outbox.Retry, Age: time.Hour}}, Waits{{Topic: "b", State: outbox.Retry, Age: time.Hour}}
		few, many      = stats{Ready: 5, OldestReady: time.Hour}, stats{Ready: 5000, OldestReady: time.Hour}
		draining       = stats{Retry: 1, Shelved: 9, Held: 9}
	)
	for name, test := range map[string]struct {
		list   list
		stats  stats
		waits  Waits
		served bool
		retry  *outbox.Parked // nil if the search fails
		want   string
	}{
		"all paused":                    {all, many, append(readyA, retryB...), false, nil, Paused},
		"all paused, some dead":         {all, stats{Dead: 1}, nil, true, nil, Stuck},
		"held behind shelved":           {paused, stats{Shelved: 1, Held: 9, BlockedKeys: 1}, nil, true, nil, Paused},
		"paused and ready":              {paused, few, readyA, false, nil, Paused},
		"being shelved":                 {paused, many, readyA, true, nil, Paused},
		"may hide others":               {paused, many, readyA, false, nil, Late},
		"another topic is late":         {paused, few, append(readyA, readyB...), true, nil, Late},
		"failed before the pause":       {paused, draining, retryA, true, retry("down", time.Minute), Paused},
		"failed before a type's pause":  {pausedType, draining, retryA, true, retry("down", time.Minute), Paused},
		"fails beside a route's pause":  {pausedRoute, draining, retryA, true, retry("down", time.Minute), Late},
		"another topic fails":           {paused, draining, retryB, true, retry("down", 0), Late},
		"another topic may fail":        {paced, draining, retryB, true, nil, Late},
		"paced and just unshelved":      {paced, draining, retryA, true, retry("down", 0), OK},
		"paced and gone at once":        {paced, draining, nil, true, nil, OK},
		"the last of a pace":            {paced, stats{Retry: 1, Held: 9}, nil, true, nil, OK},
		"left another shelf":            {paced, draining, retryB, true, retry(frozen.ShelvedText, 0), OK},
		"paced, too many to search":     {paced, draining, retryA, true, nil, OK},
		"was held behind a paced one":   {paced, draining, retryB, true, retry("", 0), OK},
		"paced and failing":             {paced, draining, retryA, true, retry("down", time.Second), Late},
		"an outage below the pace":      {paced, stats{Retry: 1, Held: 9}, retryA, true, retry("down", 0), Late},
		"an outage beside a backlog":    {list{{Rate: 1}}, draining, retryB, true, retry("down", 0), Late},
		"an outage, too many to search": {paced, stats{Retry: 1, Shelved: 9, OldestReady: time.Minute}, retryA, true, nil, Late},
		"paced and watched":             {paced, stats{Retry: 1}, retryA, true, retry(frozen.BegunText, 0), OK},
		"paced and overdue":             {paced, draining, retryA, true, retry("", -10*time.Second), Late},
		"paced without a relay":         {paced, few, readyA, false, nil, Late},
		"a longest age explains none":   {list{{MaxAge: time.Hour}}, draining, retryA, true, retry("", 0), Late},
		"forgotten":                     {list{{Paused: true, Since: 2 * time.Hour}}, few, readyA, true, nil, Warning},
	} {
		c := Condition{Stats: test.stats, Waits: test.waits, Controls: Controls{List: test.list}}
		c.Controls.explain(c.Stats, c.Waits, test.served, func(f outbox.Filter, _ int) ([]outbox.Parked, error) {
			if f.States[0] == outbox.Shelved && f.Topic != "a" { // only that topic has shelved messages
				return nil, nil
			}
			if test.retry == nil {
				return nil, errors.New("too slow")
			}
			test.retry.Topic = f.Topic
			return []outbox.Parked{*test.retry}, nil
		})
		if got := c.State(); got != test.want {
			t.Errorf("%s: the state is %s, want %s", name, got, test.want)
		}
		if left, _ := c.Controls.Unexplained(c.Stats, c.Waits); c.Held > 0 && (left.Held > 0) != (test.want == Late) {
			t.Errorf("%s: %d held messages are unexplained in the state %s", name, left.Held, test.want)
		}
	}
}

func TestControlWarnings(t *testing.T) {
	pace, old := []outbox.Control{{Rate: 1}}, []string{"old"}
	forgotten := func(topic string) Controls {
		return Controls{List: []outbox.Control{{Scope: outbox.Scope{Topic: topic}, Paused: true, Since: 3 * time.Hour}}}
	}
	for _, test := range []struct {
		Controls
		want string
	}{
		{forgotten("a"), "topic \"a\" has been paused for 3h, and the pause has no end: run `outbox resume --topic a`"},
		{forgotten("a`b"), "run `outbox resume --topic 'a'$'\\x60''b'`"},
		{Controls{List: pace, Obedience: outbox.Obedience{Unaware: old}}, `relay "old" will not obey`},
		{Controls{Obedience: outbox.Obedience{Unaware: old}}, ""},
		{Controls{List: pace, Obedience: outbox.Obedience{Pending: old, Changed: time.Second}}, ""},
		{Controls{List: pace, Obedience: outbox.Obedience{Pending: old, Changed: time.Minute}}, `relay "old" did not confirm the change of 1m ago`},
		{Controls{Stranded: true}, "start a relay"},
	} {
		if got := strings.Join(test.Warnings(), "\n"); !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%+v: the warnings are %q, want %q", test.Controls, got, test.want)
		}
	}
}

func TestRate(t *testing.T) {
	for rate, want := range map[float64]string{50: "50/s", 0.5: "30/m", 100.0 / 60: "100/m", 1000.0 / 3600: "1000/h", 1e6: "1000000/s", 0.0001: "0.0001/s"} {
		if got := Rate(rate); got != want {
			t.Errorf("Rate(%v) = %s, want %s", rate, got, want)
		}
	}
}
