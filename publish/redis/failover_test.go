package redis_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/relay"
)

// newCluster starts two masters that each have half of the slots, and a replica of the second.
func newCluster(t *testing.T) (low, high, replica *broker) {
	t.Helper()
	node := func(bus int) *broker {
		return newBroker(t, "--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(bus))
	}
	bus := freeport.For(t)
	low, high, replica = node(bus), node(freeport.For(t)), node(freeport.For(t))
	low.must(t, "cluster", "addslotsrange", 0, 8191)
	high.must(t, "cluster", "addslotsrange", 8192, 16383)
	low.must(t, "cluster", "set-config-epoch", 1) // equal epochs would change at some later time
	high.must(t, "cluster", "set-config-epoch", 2)
	high.must(t, "cluster", "meet", "127.0.0.1", low.port, bus)
	replica.must(t, "cluster", "meet", "127.0.0.1", low.port, bus)
	await.NoError(t, "a replica", replica.command("cluster", "replicate", high.must(t, "cluster", "myid")))
	return low, high, replica
}

// takeOver kills high and makes the replica its successor. It first waits until all nodes agree on slots and
// epoch. Otherwise the replica could claim too few slots, or with too low an epoch, and low would never follow it.
func takeOver(t *testing.T, low, high, replica *broker) {
	t.Helper()
	epoch := regexp.MustCompile(`cluster_current_epoch:\d+`)
	view := func(b *broker) string {
		return b.must(t, "cluster", "slots") + epoch.FindString(b.must(t, "cluster", "info"))
	}
	await.True(t, "the nodes to agree", func() bool { return view(low) == view(high) && view(replica) == view(high) })
	_ = high.Kill(t.Context())
	replica.must(t, "cluster", "failover", "takeover")
}

// newSentinel starts a sentinel that knows master as "shop".
func newSentinel(t *testing.T, master *broker) *broker {
	t.Helper()
	return launch(t, installed(t), fmt.Sprintf("sentinel monitor shop 127.0.0.1 %d 1\nsentinel auth-pass shop %s\n", master.port, password), "--appendonly", "no", "--sentinel")
}

func TestCluster(t *testing.T) {
	level.Long(t, "starts a cluster")
	t.Parallel()
	low, high, replica := newCluster(t)
	lowID, highID := low.must(t, "cluster", "myid"), high.must(t, "cluster", "myid")
	join := func(c redis.Config) *redis.Publisher {
		p, err := redis.ConnectCluster(&goredis.ClusterOptions{Addrs: []string{low.address()}, Password: password, Dialer: dialUntimed}, c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Close() })
		return p
	}
	const onLow, onHigh, moving = "b", "a", "d" // topics named after where their hash slots are
	p := join(redis.Config{})
	deliver(t, p, message(onLow))
	deliver(t, p, message(onHigh))
	high.must(t, "config", "set", "appendonly", "no")
	expectWait(t, p, onHigh, "node "+high.address()+": appendonly is off")
	publishMany(t, p, onLow, 1)
	high.must(t, "config", "set", "appendonly", "yes")
	deliver(t, p, message(onHigh))

	const long = "{a}long"
	high.must(t, "xgroup", "create", long, "billing", 0, "mkstream")
	publishMany(t, join(redis.Config{MaxLen: 10, Logger: slog.New(slog.DiscardHandler)}), long, 500)
	high.expectLength(t, long, 500, 500)
	high.must(t, "xgroup", "setid", long, "billing", "$")
	await.True(t, "the stream to shrink", func() bool { return high.length(t, long) <= 10+slack })

	if err := suite.Publish(t, connect(t, low, redis.Config{}), message(onHigh))[0]; !relay.IsUnavailable(err) || !strings.Contains(err.Error(), "cluster=true") {
		t.Errorf("without the cluster client: %v, want a pause and the remedy", err)
	}

	careful := join(redis.Config{Replicas: 1, ReplicaTimeout: 100 * time.Millisecond})
	await.True(t, "only the master with a replica to accept", func() bool {
		errs := suite.Publish(t, careful, message(onLow), message(onHigh))
		if errs[0] == nil {
			t.Fatal("a master without a replica accepted a message")
		}
		return errs[1] == nil
	})

	slot := low.must(t, "cluster", "keyslot", moving)
	low.must(t, "cluster", "setslot", slot, "importing", highID)
	high.must(t, "cluster", "setslot", slot, "migrating", lowID)
	if errs := suite.Publish(t, p, message(moving), message(onHigh)); !relay.IsBackpressure(errs[0]) || errs[1] != nil {
		t.Errorf("while a slot moves: %v, want backpressure for the first only", errs)
	}
	low.must(t, "cluster", "setslot", slot, "node", lowID)
	high.must(t, "cluster", "setslot", slot, "node", lowID)
	deliver(t, p, message(moving))

	takeOver(t, low, high, replica)
	deliver(t, p, message(onHigh))
}

func TestSentinel(t *testing.T) {
	level.Long(t, "waits for a failover")
	t.Parallel()
	master := newBroker(t)
	replica := newBroker(t, "--replicaof", fmt.Sprintf("127.0.0.1 %d", master.port), "--appendonly", "no")
	topic := newTopic()
	deliver(t, connect(t, master, redis.Config{Replicas: 1}), message(topic))
	sentinel := newSentinel(t, master)
	watch := func(name string) *redis.Publisher {
		p, err := redis.ConnectSentinel(&goredis.FailoverOptions{
			MasterName: name, SentinelAddrs: []string{sentinel.address()}, SentinelPassword: password, Password: password, Dialer: dialUntimed,
		}, redis.Config{MissingGrace: -1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Close() })
		return p
	}
	if err := suite.Publish(t, watch("typo"), message(topic))[0]; !relay.IsUnavailable(err) || !strings.Contains(err.Error(), "master's name") {
		t.Errorf("an unknown master: %v, want it unavailable", err)
	}
	p := watch("shop")
	deliver(t, p, message(topic))
	await.True(t, "a failover", func() bool { return sentinel.do(t.Context(), "sentinel", "failover", "shop") == nil })
	_ = master.Kill(t.Context())
	awaitRefusal(t, p, topic)
	replica.must(t, "config", "set", "appendonly", "yes")
	m := message(topic)
	deliver(t, p, m)
	if got, err := replica.consume(t.Context(), topic); err != nil || got[len(got)-1].ID != m.ID {
		t.Errorf("the new master has %v (%v), want %s last", got, err, m.ID)
	}
}

// After a failover behind one name, the old connection leads to a server that takes no writes.
func TestRefusingConnectionIsReplaced(t *testing.T) {
	level.Long(t, "waits for the end of a connection's life")
	t.Parallel()
	master := newBroker(t)
	for _, fault := range [][]any{{"replicaof", "127.0.0.1", master.port}, {"config", "set", "min-replicas-to-write", 1}} {
		old := newBroker(t)
		var named atomic.Pointer[broker]
		named.Store(old)
		dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dialUntimed(ctx, network, named.Load().address())
		}
		p, err := redis.Connect(&goredis.Options{Addr: old.address(), Password: password, Dialer: dial}, redis.Config{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Close() })
		deliver(t, p, message(newTopic()))
		old.must(t, fault...)
		named.Store(master)
		deliver(t, p, message(newTopic()))
	}
}
