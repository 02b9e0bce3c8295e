package redis_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/relay"
)

// expectWait checks that a message waits as in an outage, and that the probe agrees. Both errors must name the cause and the way out.
func expectWait(t *testing.T, p relay.Publisher, topic, cause string) {
	t.Helper()
	explains := func(err error) bool {
		return err != nil && strings.Contains(err.Error(), cause) && strings.Contains(err.Error(), "volatile=true")
	}
	if err := suite.Publish(t, p, message(topic))[0]; !relay.IsUnavailable(err) || !explains(err) {
		t.Errorf("Publish = %v, want it unavailable, with %q and the option", err, cause)
	}
	if _, err := p.(relay.Prober).Probe(t.Context()); passthrough.LoggedIn(err) || !explains(err) {
		t.Errorf("Probe = %v, want %q and the option", err, cause)
	}
}

// restart kills the server, and starts it with further arguments.
func (b *broker) restart(t *testing.T, args ...string) {
	t.Helper()
	b.Args = append(b.Args, args...)
	if err := errors.Join(b.Kill(t.Context()), b.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
}

func (b *broker) expectLength(t *testing.T, stream string, least, most int) {
	t.Helper()
	if n := b.length(t, stream); n < least || n > most {
		t.Errorf("the stream has %d entries, want %d to %d", n, least, most)
	}
}

func TestMessagesWaitForAppendOnly(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "", "--appendonly", "no")
		p := connect(t, b, redis.Config{})
		expectWait(t, p, orders, "CONFIG SET appendonly yes")
		if _, err := p.(relay.Prober).Probe(t.Context()); !passthrough.IsUnreachable(p, err) {
			t.Errorf("Probe = %v, want an error that leaves the backlog unparked", err)
		}
		b.expectLength(t, orders, 0, 0)
		publishMany(t, connect(t, b, redis.Config{Volatile: true}), "other", 1)

		b.must(t, "config", "set", "rdb-key-save-delay", neverSaved)
		b.must(t, "config", "set", "appendonly", "yes")
		expectWait(t, p, orders, "not written yet")
		b.must(t, "config", "set", "appendonly", "no") // ends the rewrite
		b.must(t, "config", "set", "rdb-key-save-delay", 0)

		b.must(t, "config", "set", "appendonly", "yes")
		deliver(t, p, message(orders))
		b.restart(t, "--appendonly", "yes")
		b.expectLength(t, orders, 1, 1)
	})
}

// neverSaved is a delay for each key, in microseconds, that outlasts a test.
const neverSaved = 2_000_000_000

func TestLaterRewriteStopsNothing(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b, redis.Config{})
	publishMany(t, p, orders, 1)
	b.must(t, "config", "set", "rdb-key-save-delay", neverSaved)
	b.must(t, "bgrewriteaof")
	publishMany(t, p, orders, 1)
	publishMany(t, connect(t, b, redis.Config{}), orders, 1)
	b.must(t, "config", "set", "appendonly", "no") // ends the rewrite
}

// The first call after the change must fail. Later ones must add no entries.
func TestLossOfAppendOnlyIsNoticedAtOnce(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "")
		p := connect(t, b, redis.Config{})
		publishMany(t, p, orders, 1)
		b.must(t, "config", "set", "appendonly", "no")
		for range 3 {
			expectWait(t, p, orders, "appendonly is off")
		}
		b.expectLength(t, orders, 1, 2)

		b.must(t, "config", "set", "appendonly", "yes")
		deliver(t, p, message(orders))
		b.restart(t, "--appendonly", "no")
		awaitRefusal(t, p, orders)
	})
}

// awaitRefusal publishes until the error names appendonly. No message may be accepted.
func awaitRefusal(t *testing.T, p relay.Publisher, topic string) {
	t.Helper()
	await.True(t, "an error about appendonly", func() bool {
		err := suite.Publish(t, p, message(topic))[0]
		if !relay.IsUnavailable(err) {
			t.Fatalf("Publish = %v, want it unavailable", err)
		}
		return strings.Contains(err.Error(), "appendonly is off")
	})
}

func TestMessagesWaitWhileStreamsCanBeEvicted(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		b := launch(t, binary, "maxmemory-policy allkeys-lru")
		p := connect(t, b, redis.Config{})
		publishMany(t, p, orders, 1) // without a limit, nothing is evicted
		b.must(t, "config", "set", "maxmemory", "1gb")
		expectWait(t, p, orders, "set it to noeviction")
		publishMany(t, connect(t, b, redis.Config{Volatile: true}), orders, 1)
		b.must(t, "config", "set", "maxmemory-policy", "volatile-lru") // evicts only keys that expire
		publishMany(t, p, orders, 1)
	})
}

func TestServerThatWillNotSayIsAccepted(t *testing.T) {
	onAll(t, func(t *testing.T, binary string) {
		forbids := launch(t, binary, "", "--appendonly", "no")
		forbids.must(t, "acl", "setuser", "default", "-info")
		lacks := launch(t, binary, `rename-command info ""`, "--appendonly", "no")
		saysOtherThings := launch(t, binary, "rename-command info \"\"\nrename-command echo info", "--appendonly", "no")
		for _, b := range []*broker{forbids, lacks, saysOtherThings} {
			p := connect(t, b, redis.Config{})
			publishMany(t, p, orders, 1)
			publishMany(t, p, orders, 1)
		}
		if _, err := connect(t, lacks, redis.Config{}).(relay.Prober).Probe(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// While Redis reads its append-only file, it says that it has none.
func TestLoadingServerIsNotBlamed(t *testing.T) {
	t.Parallel()
	b := newBroker(t, "--rdbcompression", "no")
	b.must(t, "eval", "for i = 1, 10000 do redis.call('set', i, ('x'):rep(1024)) end return 1", 0)
	b.must(t, "bgrewriteaof")
	await.True(t, "the rewrite", func() bool { return strings.Contains(b.must(t, "info"), "aof_rewrite_in_progress:0") })
	b.Ready = b.command("info")
	b.restart(t, "--key-load-delay", "50000", "--loading-process-events-interval-bytes", "1024")
	if err := suite.Publish(t, connect(t, b, redis.Config{}), message(orders))[0]; !relay.IsUnavailable(err) || !strings.Contains(err.Error(), "LOADING") {
		t.Errorf("Publish = %v, want it unavailable because the server is loading", err)
	}
}
