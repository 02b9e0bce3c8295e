package conformance

import (
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

var subscribersOutlastKills = Scenario{
	Name: "Subscription/OutlastsKills",
	Promise: "three subscribers of three relays miss, repeat and reorder nothing, " +
		"while settles commit late, publishes are retried, the purge follows closely, and the processes of both sides are killed",
	Needs: []Need{Children},
	lanes: 4,
	run: func(t *trial) {
		c := t.club()
		members := []*member{c.member("billing", orders, refunds), c.member("warehouse", orders), c.member("support", refunds)}
		boxes := []*outbox.Outbox{t.box}
		var roles []childWith
		for _, m := range members {
			m.visit("before the first message")
			boxes = append(boxes, m.box)
			roles = append(roles, childWith{member: &m.membership}, childWith{slowSettles: 150 * time.Millisecond, config: purgeAtOnce})
		}
		dice := t.dice("retries")
		t.broker.when(func(m *relay.Message) bool { return m.Attempt == 1 && dice(16) == 0 }, refuse(errRefused))
		var dead sync.Map
		t.repeat(func() { t.expireAll(boxes, &dead) })
		running := make([]*childProcess, len(roles))
		for i := range roles {
			running[i] = t.spawn(roles[i])
		}

		var sent []outbox.Message
		kills := t.size(300, 8)
		for range kills {
			for range 5 {
				sent = append(sent, c.send(c.mixed(1+t.rand.IntN(10))...)...)
				backoff.Sleep(t.ctx, time.Duration(t.rand.IntN(60))*time.Millisecond)
			}
			i := t.rand.IntN(len(roles))
			if closed(running[i].gone) {
				t.fail("%s", running[i].failure())
			}
			running[i].Kill()
			<-running[i].gone
			dead.Store(running[i].name, true)
			running[i] = t.spawn(roles[i])
		}
		for _, m := range members {
			m.expect("after the kills", sent...)
		}
		t.note("%d messages, %d kills", len(sent), kills)
		t.finish()
	},
}

// purgeAtOnce makes a relay purge all that it may, as often as it can.
func purgeAtOnce(c *relay.Config) {
	c.Retention, c.PurgeEvery, c.MaxAttempts = time.Millisecond, time.Second, 1000
}

// expireAll ends the leases of the owners that are keys in dead. It ignores errors, since the caller tries again.
func (t *trial) expireAll(boxes []*outbox.Outbox, dead *sync.Map) {
	for _, box := range boxes {
		lanes, _ := box.Store().ViewLanes(t.ctx, box.DB())
		for _, l := range lanes {
			if _, ok := dead.Load(l.Owner); ok && l.Left > 0 {
				_, _ = box.Store().Extend(t.ctx, box.DB(), dialect.Lease{Lane: l.Lane, Owner: l.Owner, Epoch: l.Epoch}, time.Microsecond)
			}
		}
	}
}
