package relay_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

func TestOnlyGapsBetweenPausesCostAnIdleRelayQueries(t *testing.T) {
	for _, gaps := range []int{0, 3} {
		withControls(t, 4, func(t *testing.T, c *controlled) {
			for i := range 100 {
				topic := fmt.Sprint("tenant", i)
				c.must(c.op.Pause(t.Context(), outbox.Scope{Topic: topic}, 0))
				c.fill(topic, 1, 0)
			}
			c.must(c.op.Pause(t.Context(), outbox.Scope{Topic: "tenant50"}, 3*time.Minute))
			b := &broker{}
			defer run(t, c.o, b, relay.Config{})()
			time.Sleep(time.Second)
			for i := range gaps {
				c.resume(outbox.Scope{Topic: fmt.Sprint("tenant", 2*i+1)})
			}
			time.Sleep(9 * time.Second)
			c.count()
			time.Sleep(20 * time.Second)
			if ops := c.count(); ops["shelves"] > (2+gaps)*(ops["poll"]+1) {
				t.Errorf("%d gaps: %d polls took %d queries for shelves, want at most %d each", gaps, ops["poll"], ops["shelves"], 2+gaps)
			}
			time.Sleep(150*time.Second + aPoll)
			b.wantAll(t, "tenant50", 1)
		})
	}
}

func TestPacedShelfOfAnotherRelayIsFoundAmongPauses(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		for i := range 20 {
			paused := fmt.Sprint("paused", i)
			c.must(c.op.Pace(t.Context(), outbox.Scope{Topic: fmt.Sprint("paced", i)}, 0.1))
			c.must(c.op.Pause(t.Context(), outbox.Scope{Topic: paused}, 0))
			c.fill(paused, 1, 0)
		}
		b := &broker{}
		heir := newRelay(t, c.o, b, relay.Config{Owner: "heir"})
		for range 3 { // it learns the rules while the shelf is empty
			c.must(heir.Drain(t.Context(), nil))
		}

		c.fill("paced15", 5, 0)
		stop := run(t, c.o, b, relay.Config{Owner: "first"})
		time.Sleep(3 * time.Second)
		stop()
		c.must(heir.Drain(t.Context(), nil))
		b.wantAll(t, "paced15", 5)
	})
}
