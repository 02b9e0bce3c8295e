package redis_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/backuptest"
	"github.com/outbox-suite/outbox/internal/testing/jobtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func TestSource(t *testing.T) {
	level.Long(t, "runs the sources' suite")
	t.Parallel()
	target := sourceTarget(newBroker(t))
	jobtest.RunLong(t, target)
	suite.LongExceptMain(t, suite.Sources)
	sourcetest.Run(t, target)
}

func TestSourceOnRedis8(t *testing.T) {
	level.Long(t, "repeats scenarios of the sources' suite")
	t.Parallel()
	scenario.Omit(t, "does not depend on the server's version",
		"Instances", "Network", "Outage/DownAtTheStart", "Receiver", "Stop", "Store", "String")
	sourcetest.Run(t, sourceTarget(launch(t, recent(t), "")))
}

// Redis 6 does not count a group's unread entries.
func TestScheduledJobOnRedis6(t *testing.T) {
	level.Long(t, "waits for an idle minute")
	t.Parallel()
	jobtest.RunLongUncounted(t, sourceTarget(launch(t, oldest(t), "")))
}

func sourceTarget(b *broker) sourcetest.Target {
	proxied := func(_ context.Context, addr, topic string) (receive.Source, error) {
		return redis.NewSource(&goredis.Options{Addr: addr, Password: password, Dialer: dial}, redis.SourceConfig{Streams: []string{topic}})
	}
	return sourcetest.Target{
		Outbox: backuptest.Outbox, Backup: backuptest.Backup,
		New: func(_ context.Context, topic string) (receive.Source, error) {
			return redis.NewSource(&goredis.Options{Addr: b.address(), Password: password, Dialer: dialUntimed}, redis.SourceConfig{Streams: []string{topic}})
		},
		Topic:     func(context.Context) (string, error) { return newTopic(), nil },
		Publisher: func(context.Context) (relay.Publisher, error) { return b.open(redis.Config{}) },
		Send: func(ctx context.Context, topic string, headers map[string]string, body []byte) error {
			args := []any{"xadd", topic, "0-*", "data", body} // a new stream uses these ids again
			for name, value := range headers {
				args = append(args, name, value)
			}
			if b.do(ctx, args...) == nil {
				return nil
			}
			args[2] = "*" // the stream has higher ids
			return b.do(ctx, args...)
		},
		Recreate: func(ctx context.Context, topic string) error { return b.do(ctx, "del", topic) },
		Network:  &sourcetest.Network{Address: b.address(), New: proxied},
		Kill:     b.Kill, Start: b.Start,
		Secret: password, Patience: await.Patience,
		Trim: func(ctx context.Context, topic string) error { return b.do(ctx, "xtrim", topic, "maxlen", 1) },
		Forget: func(ctx context.Context, topic string) error {
			return b.do(ctx, "xgroup", "destroy", topic, strings.ReplaceAll(topic, ":", "-"))
		},
		SharesPosition: true,
	}
}

// orders is the stream of most tests.
const orders = "orders"

// add appends the numbered messages from first to last, padded to size.
func (b *broker) add(t *testing.T, stream string, first, last, size int) {
	t.Helper()
	c := b.client()
	defer c.Close()
	pipe := c.Pipeline()
	for n := first; n <= last; n++ {
		pipe.Do(t.Context(), "xadd", stream, fmt.Sprint(n, "-0"), "data", numbered.Body(n, size))
	}
	if _, err := pipe.Exec(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// take reads n entries and does not acknowledge them, like an instance that dies.
func (b *broker) take(t *testing.T, n int) {
	t.Helper()
	_ = b.do(t.Context(), "xgroup", "create", orders, numbered.Consumer, 0) // it may exist
	b.must(t, "xreadgroup", "group", numbered.Consumer, "outbox", "count", n, "streams", orders, ">")
}

func (b *broker) awaitAcks(t *testing.T) {
	t.Helper()
	await.True(t, "all acknowledgements", func() bool { return b.must(t, "xpending", orders, numbered.Consumer, "-", "+", 1) == "[]" })
}

func (b *broker) source(t *testing.T, user string, streams ...string) *redis.Source {
	t.Helper()
	source, err := redis.NewSource(&goredis.Options{Addr: b.address(), Username: user, Password: password, PoolSize: 1, Dialer: dialUntimed}, redis.SourceConfig{Streams: streams})
	if err != nil {
		t.Fatal(err)
	}
	return source
}

// The entries of a dead consumer come first, with only the permissions in the package comment.
func TestSourceCatchesUp(t *testing.T) {
	t.Parallel()
	b, s := newBroker(t), &numbered.Sink{TB: t}
	b.must(t, "acl", "setuser", "least", "on", ">"+password, "~"+orders, "+xreadgroup", "+xpending", "+xrange", "+xack", "+xinfo|groups", "+xgroup|create")
	b.add(t, orders, 1, 700, 0)
	b.must(t, "xadd", orders, "700-1", "data", "deleted")
	b.add(t, orders, 701, 1300, 0)
	b.take(t, 1200)
	b.must(t, "xdel", orders, "700-1")
	stop := s.Run(b.source(t, "least", orders))
	s.Await(1300)
	b.awaitAcks(t)
	stop()

	// No new entry follows these, and the server is out of memory.
	b.add(t, orders, 1301, 1310, 0)
	b.take(t, 10)
	b.must(t, "config", "set", "maxmemory", 1)
	s.Run(b.source(t, "least", orders))
	s.Await(1310)
	b.awaitAcks(t)
}

// A new master may not know that entries were read. An instance must then not store those that it holds.
func TestSourceAfterARollback(t *testing.T) {
	t.Parallel()
	b, s := newBroker(t), &numbered.Sink{TB: t}
	b.add(t, orders, 1, 6, 0)
	b.take(t, 5)
	rollBack := sync.OnceFunc(func() {
		_ = b.do(t.Context(), "xgroup", "destroy", orders, numbered.Consumer)
		_ = b.do(t.Context(), "xgroup", "create", orders, numbered.Consumer, 0)
	})
	s.Run(b.hookedSource(t, func(cmd goredis.Cmder, err error) {
		if cmd.Name() == "xreadgroup" && errors.Is(err, goredis.Nil) {
			rollBack()
		}
	}))
	s.Await(6)
}

// hookedSource returns a source that calls after with the result of each command outside a pipeline.
func (b *broker) hookedSource(t *testing.T, after hook) *redis.Source {
	t.Helper()
	source, err := redis.NewClusterSource(&goredis.ClusterOptions{ // only a cluster's options let a test add a hook
		Addrs: []string{b.address()}, Password: password, Dialer: dialUntimed,
		ClusterSlots: func(context.Context) ([]goredis.ClusterSlot, error) {
			return []goredis.ClusterSlot{{End: 16383, Nodes: []goredis.ClusterNode{{Addr: b.address()}}}}, nil
		},
		NewClient: func(o *goredis.Options) *goredis.Client {
			c := goredis.NewClient(o)
			c.AddHook(after)
			return c
		},
	}, redis.SourceConfig{Streams: []string{orders}})
	if err != nil {
		t.Fatal(err)
	}
	return source
}

type hook func(goredis.Cmder, error)

func (hook) DialHook(next goredis.DialHook) goredis.DialHook { return next }

func (hook) ProcessPipelineHook(next goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return next
}

func (h hook) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook {
	return func(ctx context.Context, cmd goredis.Cmder) error {
		err := next(ctx, cmd)
		h(cmd, err)
		return err
	}
}

// The source reads more streams than its pool was meant for. They may be missing, or be deleted while it runs.
func TestSourceCreatesStreams(t *testing.T) {
	t.Parallel()
	b, s := newBroker(t), &numbered.Sink{TB: t, ByTopic: true}
	streams := []string{"a", "b", "c", "a"}
	for range 2 {
		s.Run(b.source(t, "", streams...))
	}
	await.True(t, "the streams", func() bool { return b.must(t, "exists", "a", "b", "c") == "3" })
	for _, stream := range streams[:3] {
		b.add(t, stream, 1, 100, 0)
	}
	s.Await(300)
	b.must(t, "del", "b")
	b.add(t, "b", 101, 110, 0)
	s.Await(310)
}

// Batches stay small when entries are large, whether they are new or abandoned.
func TestSourceLimitsBytes(t *testing.T) {
	t.Parallel()
	b, s := newBroker(t, "--appendonly", "no"), &numbered.Sink{TB: t}
	b.add(t, orders, 1, 60, 500_000)
	b.take(t, 30)
	s.Run(b.source(t, "", orders))
	if s.Await(60); s.Seen().Largest > 8<<20 {
		t.Errorf("a batch had %d bytes, want 8 MiB at most", s.Seen().Largest)
	}
}

func TestSourceReadsFields(t *testing.T) {
	t.Parallel()
	b, sink := newBroker(t), &sinktest.Sink{Name: numbered.Consumer}
	b.must(t, "xadd", orders, "*", "order", "42", "tag", "a", "tag", "b")
	in := sink.StartBlocked(t, b.source(t, "", orders)) // the entry stays pending
	in.Connected(t)
	if n := in.Lag.Load(); n != 1 {
		t.Errorf("Waiting got %d, want 1", n)
	}
	in.Unblock()
	got := sink.Await(t, 1)[0]
	want := receive.Delivery{
		Topic: orders, ID: got.ID, Body: []byte(`{"order":"42","tag":"a","tag":"b"}`), BodyField: "*",
		Attributes: []cloudevents.Attribute{{Name: "datacontenttype", Value: "application/json"}},
		Headers:    []cloudevents.Attribute{{Name: "order", Value: "42"}, {Name: "tag", Value: "a"}, {Name: "tag", Value: "b"}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSourceErrors(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.must(t, "set", "text", "x")
	b.must(t, "acl", "setuser", "nobody", "on", ">"+password)
	for remedy, source := range map[string]*redis.Source{"not a stream": b.source(t, "", orders, "text"), "ACL SETUSER": b.source(t, "nobody", orders)} {
		s := &numbered.Sink{TB: t}
		s.Run(source)
		s.AwaitError(remedy)
	}
	named, errs := redis.SourceConfig{Streams: []string{orders}}, make([]error, 5)
	_, errs[0] = redis.NewSource(nil, named)
	_, errs[1] = redis.NewClusterSource(&goredis.ClusterOptions{}, named)
	_, errs[2] = redis.NewSentinelSource(&goredis.FailoverOptions{MasterName: "shop"}, named)
	_, errs[3] = redis.NewSource(&goredis.Options{Addr: b.address()}, redis.SourceConfig{})
	_, errs[4] = redis.NewSource(&goredis.Options{Addr: b.address()}, redis.SourceConfig{Streams: []string{orders, ""}})
	for i, err := range errs {
		if err == nil {
			t.Errorf("bad arguments %d were accepted", i)
		}
	}
}

func TestSourceInACluster(t *testing.T) {
	level.Long(t, "starts a cluster")
	t.Parallel()
	low, high, replica := newCluster(t)
	const onLow, onHigh = "b", "a"
	for _, node := range []*broker{low, high, replica} {
		node.must(t, "acl", "setuser", "least", "on", ">"+password, "~*", "+xreadgroup", "+xpending", "+xrange", "+xack", "+xinfo|groups", "+xgroup|create", "+cluster|slots", "+asking")
	}
	source := func() *redis.Source {
		source, err := redis.NewClusterSource(&goredis.ClusterOptions{Addrs: []string{low.address()}, Username: "least", Password: password, Dialer: dialUntimed, RouteRandomly: true},
			redis.SourceConfig{Streams: []string{onLow, onHigh}})
		if err != nil {
			t.Fatal(err)
		}
		return source
	}
	await.NoError(t, "the low slots", low.command("xlen", onLow))
	await.NoError(t, "the high slots", high.command("xlen", onHigh))
	wrong := &numbered.Sink{TB: t}
	stop := wrong.Run(low.source(t, "", onHigh))
	wrong.AwaitError("cluster=true")
	stop()

	s := &numbered.Sink{TB: t, ByTopic: true}
	low.add(t, onLow, 1, 100, 0)
	high.add(t, onHigh, 1, 100, 0)
	s.Run(source())
	s.Run(source())
	s.Await(200)

	slot, lowID, highID := low.must(t, "cluster", "keyslot", onLow), low.must(t, "cluster", "myid"), high.must(t, "cluster", "myid")
	high.must(t, "cluster", "setslot", slot, "importing", lowID)
	low.must(t, "cluster", "setslot", slot, "migrating", highID)
	low.add(t, onLow, 101, 200, 0)
	low.must(t, "migrate", "127.0.0.1", high.port, onLow, 0, 60_000, "auth", password)
	high.must(t, "cluster", "setslot", slot, "node", highID)
	low.must(t, "cluster", "setslot", slot, "node", highID)
	high.add(t, onLow, 201, 300, 0)
	s.Await(400)

	high.add(t, onHigh, 101, 200, 0)
	await.True(t, "the replica to catch up", func() bool { return replica.has(t, onHigh, 200) })
	takeOver(t, low, high, replica)
	await.NoError(t, "the new master", replica.command("xlen", onHigh))
	replica.add(t, onHigh, 201, 300, 0)
	s.Await(600)
}

// has reports whether a replica has n entries of a stream.
func (b *broker) has(t *testing.T, stream string, n int64) bool {
	t.Helper()
	c := b.client()
	defer c.Close()
	pipe := c.Pipeline()
	pipe.ReadOnly(t.Context()) // only a cluster needs and knows it
	length := pipe.XLen(t.Context(), stream)
	_, _ = pipe.Exec(t.Context())
	return length.Val() == n
}

func TestSourceWithSentinel(t *testing.T) {
	level.Long(t, "waits for a failover")
	t.Parallel()
	master := newBroker(t)
	replica := newBroker(t, "--replicaof", fmt.Sprintf("127.0.0.1 %d", master.port))
	sentinel := newSentinel(t, master)
	run := func(name string) *numbered.Sink {
		source, err := redis.NewSentinelSource(&goredis.FailoverOptions{
			MasterName: name, SentinelAddrs: []string{sentinel.address()}, SentinelPassword: password, Password: password, Dialer: dialUntimed,
		}, redis.SourceConfig{Streams: []string{orders}})
		if err != nil {
			t.Fatal(err)
		}
		s := &numbered.Sink{TB: t}
		s.Run(source)
		return s
	}
	run("typo").AwaitError("master's name")
	s := run("shop")
	master.add(t, orders, 1, 100, 0)
	s.Await(100)
	await.True(t, "the replica to catch up", func() bool { return replica.has(t, orders, 100) })
	await.NoError(t, "a failover", sentinel.command("sentinel", "failover", "shop"))
	await.NoError(t, "the new master", replica.command("set", "writable", 1))
	_ = master.Kill(t.Context())
	replica.add(t, orders, 101, 200, 0)
	s.Await(200)
}

// The inbox of a consumer remembers a day, but that must not limit a stream that is new to it.
func TestAddedStreamIsReadFromItsStart(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	o, err := backuptest.Outbox(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer o.DB().Close()
	if _, err := o.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	receiveAll := func(want int64, streams ...string) {
		r, err := receive.New(o, receive.Config{Name: "billing", Plain: true, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		stopped := make(chan error, 1)
		source := b.source(t, "", streams...)
		go func() { stopped <- r.Run(ctx, source) }()
		await.True(t, "the consumer to catch up", func() bool { return !r.State().CaughtUp.IsZero() })
		cancel()
		runErr := <-stopped
		stats, statsErr := o.Stats(t.Context())
		losses, err := statusreport.ReadLosses(t.Context(), o)
		if err := errors.Join(runErr, statsErr, err); err != nil || stats.Ready != want || len(losses) > 0 {
			t.Fatalf("from %v: got %d messages and the losses %v (%v), want %d and none", streams, stats.Ready, losses, err, want)
		}
	}
	b.must(t, "xadd", "payments", time.Now().AddDate(0, 0, -7).UnixMilli(), "data", "1")
	b.must(t, "xadd", orders, "*", "data", "2")
	receiveAll(1, orders)
	b.must(t, "xadd", "payments", "*", "data", "3")
	receiveAll(3, orders, "payments")
}
