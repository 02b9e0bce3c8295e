package telemetry_test

import (
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
)

func TestSubscribers(t *testing.T) {
	ob := uitest.NewBox(t, 2)
	uitest.PublishAgo(t, ob, 3, 100*time.Hour)
	for name := range count(t, ob) {
		if strings.Contains(name, "subscriber") {
			t.Errorf("without subscribers, there is a series %s", name)
		}
	}
	// want compares hours, since ages grow.
	want := func(counts, hours map[string]float64) {
		t.Helper()
		all := count(t, ob)
		for name, want := range counts {
			if got, ok := all[name]; !ok || got != want {
				t.Errorf("%s = %v (present: %t), want %v", name, got, ok, want)
			}
		}
		for name, want := range hours {
			if got, ok := all[name]; !ok || got/3600 < want || got/3600 >= want+1 {
				t.Errorf("%s = %v s (present: %t), want %v hours", name, got, ok, want)
			}
		}
	}
	uitest.Subscribe(t, ob, "mail", 1, "orders")
	uitest.Silence(t, ob, 90*time.Hour)
	uitest.Subscribe(t, ob, "billing", 3, "orders")
	want(map[string]float64{
		"outbox.subscriber.unread{subscriber=mail}": 2, "outbox.subscriber.unread{subscriber=billing}": 0, "outbox.subscriber.lag{subscriber=billing}": 0,
		"outbox.subscriber.overrun{subscriber=mail}": 0, "outbox.subscribers.unknown{}": 0,
	}, map[string]float64{
		"outbox.subscriber.lag{subscriber=mail}": 100, "outbox.subscribers.max_lag{}": 168,
		"outbox.subscriber.last_read.age{subscriber=mail}": 90, "outbox.subscriber.last_read.age{subscriber=billing}": 0,
	})
	uitest.Overrun(t, ob)
	want(map[string]float64{"outbox.subscriber.overrun{subscriber=mail}": 1, "outbox.subscriber.overrun{subscriber=billing}": 0}, map[string]float64{"outbox.subscribers.max_lag{}": 1})
	uitest.DamageSubscribers(t, ob)
	want(map[string]float64{"outbox.subscribers.unknown{}": 1, "outbox.messages{state=ready}": 0}, nil)
}

func TestShopSubscribers(t *testing.T) {
	lags, damaged := uitest.NewBox(t, 2), uitest.NewBox(t, 2)
	uitest.PublishAgo(t, lags, 3, time.Hour)
	uitest.Subscribe(t, lags, "mail", 1, "orders")
	m := watchShop(t, lags)
	await.True(t, "the subscriber's lag", func() bool {
		all, _ := m.read()
		return all["outbox.subscriber.lag{outbox=a,subscriber=mail}"] >= 3600 && all["outbox.subscriber.unread{outbox=a,subscriber=mail}"] == 2
	})

	uitest.Subscribe(t, damaged, "mail", 0, "orders")
	uitest.DamageSubscribers(t, damaged)
	m = watchShop(t, damaged)
	await.True(t, "the other counts", func() bool {
		all, _ := m.read()
		_, counted := all["outbox.messages{outbox=a,state=ready}"]
		return counted && all["outbox.subscribers.unknown{outbox=a}"] == 1
	})
}
