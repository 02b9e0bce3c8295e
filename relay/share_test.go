package relay_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/relay"
)

// A relay that runs alone keeps lanes in which some messages fail, so healthy messages do not wait for another relay.
func TestLoneRelayKeepsItsLanes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMemory(1)
		m.Full = true
		o := m.open(t)
		b := &broker{answer: failingTopic("sick", errAway)}
		defer run(t, o, b, relay.Config{PollMax: 3 * time.Second})()
		m.enqueue(t, o, keyed("sick", 10)...)
		trickle(t, m, o, b, 60, time.Second, 10*time.Second) // the relay may first read the list of relays before it is listed itself
		trickle(t, m, o, b, 300, 200*time.Millisecond, 4*time.Second)
	})
}

// A stalled relay still claims a lane for a topic that has worked, although its calls for other topics hang.
func TestQuietTopicBesideManyThatHang(t *testing.T) {
	inMemory(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := hanging(func(key string) bool { return key == "" })
		defer run(t, o, serial{b}, relay.Config{})()
		trickle(t, m, o, b, 1, time.Second, 2*time.Second)
		for minute := range 4 {
			for i := range 60 {
				m.enqueue(t, o, outbox.Message{Topic: fmt.Sprint("sick", minute, "-", i)})
				time.Sleep(time.Second)
			}
			trickle(t, m, o, b, 1, 0, 23*time.Second)
		}
	})
}
