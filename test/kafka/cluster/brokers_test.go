package cluster

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

func leaderKilled(t *testing.T, c *cluster) {
	all := c.bothWays(t)
	b := c.leader(t, all[0].topic)
	c.during(t, b.Kill, b.Start, func() { all.each(t, (*load).flows) })
	all.each(t, (*load).finish)
}

// A frozen leader keeps its connections open, and still believes that it leads when it wakes.
// Every broker leads some partitions. The first in the list of seeds must not hide the others.
func leaderFrozen(t *testing.T, c *cluster) {
	all, b := c.bothWays(t), c.brokers[0]
	c.during(t, b.Pause, b.Resume, func() { all.each(t, (*load).flows) })
	all.each(t, (*load).finish)
}

func rollingRestart(t *testing.T, c *cluster) {
	all := c.bothWays(t)
	for _, b := range c.brokers {
		c.during(t, b.Stop, b.Start, func() { all.each(t, (*load).flows) })
	}
	all.each(t, (*load).finish)
}

// A topic that lacks replicas waits, and says why. Another topic goes on.
func tooFewReplicas(t *testing.T, c *cluster) {
	all, healthy := c.bothWays(t), c.startLoad(t, setup{})
	for _, l := range all {
		c.set(t, l.topic, "min.insync.replicas=3")
	}
	c.during(t, c.brokers[2].Stop, c.brokers[2].Start, func() {
		all[0].waitsFor(t, "NOT_ENOUGH_REPLICAS")
		// Kafka cannot end a transaction that has touched the topic. The lane's next producer then gets no answer at all.
		all[1].waitsFor(t, "topic lacks in-sync replicas")
		healthy.finish(t)
	})
	all.each(t, (*load).finish)
}

// waitsFor waits until a retry has the text in its reason.
func (l *load) waitsFor(t *testing.T, text string) {
	t.Helper()
	await.NoError(t, "a retry for "+text, func(context.Context) error {
		var reason string
		for _, m := range l.parked(t, outbox.Retry) {
			if reason = m.Reason; strings.Contains(reason, text) {
				return nil
			}
		}
		return fmt.Errorf("%s: the reason is %q", l.topic, reason)
	})
}

// throttles counts the answers that ask a client to slow down.
type throttles struct{ atomic.Int64 }

func (n *throttles) OnBrokerThrottle(kgo.BrokerMetadata, time.Duration, bool) { n.Add(1) }

// Relays that exceed their quota keep delivering.
func quota(t *testing.T, c *cluster) {
	all := c.bothWays(t)
	limit := func(op kadm.AlterClientQuotaOp) {
		for _, l := range all {
			answers, err := c.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &l.topic}}, Ops: []kadm.AlterClientQuotaOp{op},
			}})
			must(t, err)
			must(t, answers[0].Err)
		}
	}
	limit(kadm.AlterClientQuotaOp{Key: "producer_byte_rate", Value: float64(500 * rate)})
	for _, l := range all {
		await.True(t, "the brokers to throttle", func() bool { return l.throttles.Load() >= 10 })
		l.flows(t)
	}
	limit(kadm.AlterClientQuotaOp{Key: "producer_byte_rate", Remove: true})
	all.each(t, (*load).finish)
}

// Only the record that exceeds the topic's limit is dead.
func recordTooLarge(t *testing.T, c *cluster) {
	for _, l := range c.inTurn(t, ways(false)) {
		c.set(t, l.topic, "max.message.bytes=3000")
		payload := make([]byte, 5000)
		rand.Read(payload) // so that it does not compress
		must(t, l.producer.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := l.producer.Enqueue(ctx, tx, outbox.Message{Topic: l.topic, Key: "large", Type: "large", Payload: payload})
			return err
		}))
		await.NoError(t, "the large message to be dead", func(ctx context.Context) error {
			dead, err := l.producer.Parked(ctx, outbox.Filter{Key: "large", States: []string{outbox.Dead}}, 0, 1)
			if len(dead) == 0 || !strings.Contains(dead[0].Reason, "max.message.bytes") {
				return errors.Join(err, fmt.Errorf("%d are dead, want one that names max.message.bytes", len(dead)))
			}
			return nil
		})
		l.finish(t)
	}
}
