package redis_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/relay"
)

// slack is how many entries a trim may leave, since it removes only whole nodes.
const slack = 100

func messages(topic string, n int) []relay.Message {
	ms := make([]relay.Message, n)
	for i := range ms {
		ms[i] = message(topic)
	}
	return ms
}

// publishMany publishes n messages in one call. All must be accepted.
func publishMany(t *testing.T, p relay.Publisher, topic string, n int) {
	t.Helper()
	if err := errors.Join(suite.Publish(t, p, messages(topic, n)...)...); err != nil {
		t.Error(err)
	}
}

func (b *broker) length(t *testing.T, stream string) int {
	t.Helper()
	n, _ := strconv.Atoi(b.must(t, "xlen", stream))
	return n
}

// expectKept checks that orders still has all numbered entries from first on, and about no more. It has further entries besides.
func (b *broker) expectKept(t *testing.T, first, last, further int) {
	t.Helper()
	n := last - first + 1 + further
	b.expectLength(t, orders, n, n+slack)
}

// trimming returns a publisher with a MaxLen, and its log.
func trimming(t *testing.T, b *broker, maxLen int64) (relay.Publisher, *sinktest.Log) {
	t.Helper()
	log := new(sinktest.Log)
	return connect(t, b, redis.Config{MaxLen: maxLen, Logger: log.Logger()}), log
}

func TestTrimSparesWhatIsNotAcknowledged(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "")
		b.add(t, orders, 1, 2000, 0)
		b.must(t, "xgroup", "create", orders, "audit", 0)
		b.must(t, "xgroup", "create", orders, "billing", 1000) // as a text, this id comes before 349
		b.must(t, "xgroup", "create", orders, "mail", "$")
		p, log := trimming(t, b, 200)
		publishMany(t, p, orders, 1)
		b.expectKept(t, 1, 2000, 1)
		log.Logged(t, "stream=orders group=audit", true)

		b.must(t, "xreadgroup", "group", "audit", "a", "count", 349, "noack", "streams", orders, ">")
		publishMany(t, p, orders, 1)
		b.expectKept(t, 350, 2000, 2)
		log.Logged(t, "entries=1", false) // it has only just warned

		b.must(t, "xreadgroup", "group", "audit", "a", "count", 300, "noack", "streams", orders, ">")
		b.must(t, "xreadgroup", "group", "audit", "a", "count", 1, "streams", orders, ">")
		b.must(t, "xreadgroup", "group", "audit", "a", "noack", "streams", orders, ">")
		publishMany(t, p, orders, 1)
		b.expectKept(t, 650, 2000, 3)

		b.must(t, "xack", orders, "audit", "650-0")
		publishMany(t, p, orders, 1)
		b.expectKept(t, 1001, 2000, 4)
		log.Logged(t, "group=billing", true)

		b.must(t, "xgroup", "destroy", orders, "billing")
		publishMany(t, p, orders, 1)
		b.expectLength(t, orders, 200, 200+slack)
		log.Logged(t, "group=mail", false)

		n := b.length(t, orders)
		b.restart(t)
		b.expectLength(t, orders, n, n)
	})
}

// A consumer that has started in the middle has no count. Only the entry at its position shows that it has missed nothing.
func TestTrimBehindAConsumerIsNoLoss(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "stream-node-max-entries 1")
		d := newDatabase(t)
		b.add(t, orders, 1, 1000, 0)
		b.must(t, "xgroup", "create", orders, numbered.Consumer, 300)
		d.gate.Lock()
		stop := d.run(b.source(t, "", orders))
		atStart := d.backup()
		d.gate.Unlock()
		d.awaitNumber(1000)
		b.awaitAcks(t)
		stop()
		d.restore(atStart)
		b.must(t, "xgroup", "setid", orders, numbered.Consumer, 300)
		b.take(t, 5)

		p, log := trimming(t, b, 10)
		b.must(t, "config", "set", "maxmemory", 1) // the call trims, but adds nothing
		if err := suite.Publish(t, p, message(orders))[0]; !relay.IsBackpressure(err) {
			t.Errorf("Publish = %v, want backpressure", err)
		}
		b.must(t, "config", "set", "maxmemory", 0)
		b.expectLength(t, orders, 701, 701)
		d.drain(b, 1000)
		d.expect("301-1000")
		log.Logged(t, "group="+numbered.Consumer, true)

		b.must(t, "xgroup", "destroy", orders, numbered.Consumer)
		publishMany(t, p, orders, 1)
		b.expectLength(t, orders, 10, 10)
		log.Logged(t, "~outbox-stream-id", false)
	})
}

func TestInstancesLoseNothingToTrims(t *testing.T) {
	level.Long(t, "runs three instances for a while")
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "stream-node-max-entries 1", "--appendfsync", "no")
		d := newDatabase(t)
		for range 3 {
			d.run(b.source(t, "", orders))
		}
		p, _ := trimming(t, b, 1)
		ms := messages(orders, 3000)
		for i := range ms {
			ms[i].Payload = numbered.Body(i+1, 0)
		}
		for call := range slices.Chunk(ms, 10) {
			if err := errors.Join(suite.Publish(t, p, call...)...); err != nil {
				t.Fatal(err)
			}
		}
		d.awaitNumber(len(ms))
		d.expect("1-3000")
	})
}

func TestStreamShrinksWithoutAFurtherMessage(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "", "--appendfsync", "no")
		b.add(t, orders, 1, 35_000, 0) // more than one trim removes
		b.must(t, "xgroup", "create", orders, "billing", 0)
		p, _ := trimming(t, b, 100)
		publishMany(t, p, orders, 1)
		b.must(t, "xgroup", "setid", orders, "billing", "$")
		await.True(t, "the stream to shrink", func() bool { return b.length(t, orders) <= 100+slack })
		b.expectLength(t, orders, 100, 100+slack)
	})
}

func TestRelaysTogetherLeaveMaxLen(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "", "--appendfsync", "no")
		b.add(t, orders, 1, 3000, 0)
		b.must(t, "xgroup", "create", orders, "billing", "$")
		var relays sync.WaitGroup
		for range 8 {
			p, _ := trimming(t, b, 1000)
			relays.Go(func() { publishMany(t, p, orders, 50) })
		}
		relays.Wait()
		b.expectLength(t, orders, 1000, 1000+slack)
	})
}

// The package comment lists the permissions. Without one of them, messages flow and the stream grows.
func TestPermissionsToTrim(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "")
		b.add(t, orders, 1, 1000, 0)
		b.must(t, "xgroup", "create", orders, "billing", 900)
		b.must(t, "xreadgroup", "group", "billing", "a", "streams", orders, ">")
		const needed = "+eval +xlen +xinfo|groups +xpending +xrevrange +xtrim"
		publishAs := func(permissions string) *sinktest.Log {
			grant := []any{"acl", "setuser", "relay", "reset", "on", ">" + password, "~" + orders, "+xadd"}
			for permission := range strings.FieldsSeq(permissions) {
				grant = append(grant, permission)
			}
			b.must(t, grant...)
			log := new(sinktest.Log)
			publishMany(t, connectAs(t, b, "relay", redis.Config{MaxLen: 10, Logger: log.Logger()}), orders, 1)
			return log
		}
		for i, missing := range strings.Fields(needed) {
			publishAs(strings.Replace(needed, missing, "", 1)).Logged(t, "grant "+needed, true)
			b.expectKept(t, 1, 1000, i+1)
		}
		publishAs(needed).Logged(t, "cannot trim", false)
		b.expectKept(t, 900, 1000, 7)
	})
}
