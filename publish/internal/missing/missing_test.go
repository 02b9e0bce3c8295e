package missing_test

import (
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/publish/internal/missing"
	"github.com/outbox-suite/outbox/relay"
)

func TestGrace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var topics missing.Topics
		after := func(d time.Duration, topic string, permanent bool) {
			t.Helper()
			time.Sleep(d)
			err := topics.Missing(topic, errors.New("unknown"))
			if relay.IsPermanent(err) != permanent || relay.IsBackpressure(err) == permanent {
				t.Errorf("the error's kind is %s, want permanent = %v", relay.ErrorKind(err), permanent)
			}
		}
		after(0, "a", false)
		after(44*time.Second, "a", false)
		after(time.Second, "a", true)
		after(0, "b", false)
		topics.Found("a")
		after(0, "a", false)
		after(time.Hour, "a", false) // the topic may have existed during that hour
		topics.Grace = -time.Hour
		after(0, "c", true)
	})
}
