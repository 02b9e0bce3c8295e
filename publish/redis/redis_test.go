package redis_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/relay"
)

func open(addr string, c redis.Config) (relay.Publisher, error) {
	return redis.Connect(&goredis.Options{Addr: addr, Password: password}, c)
}

// open returns a publisher whose connections never time out.
func (b *broker) open(c redis.Config) (relay.Publisher, error) {
	return redis.Connect(&goredis.Options{Addr: b.address(), Password: password, Dialer: dialUntimed}, c)
}

func TestPublisher(t *testing.T) {
	level.Long(t, "runs the publishers' suite")
	t.Parallel()
	b := newBroker(t)
	cfg := redis.Config{NoCreate: true, MissingGrace: time.Hour}
	create := func(topic string) func(context.Context) error {
		return b.command("xgroup", "create", topic, "group", "$", "mkstream")
	}
	target := publishtest.Target{
		New: func(context.Context) (relay.Publisher, error) { return b.open(cfg) },
		Topic: func(ctx context.Context) (string, error) {
			topic := newTopic()
			return topic, create(topic)(ctx)
		},
		Consume: b.consume,
		Kill:    b.Kill, Start: b.Start,
		Pause: b.Pause, Resume: b.Resume,
		Network: &publishtest.Network{
			Address: b.address(),
			New:     func(_ context.Context, addr string) (relay.Publisher, error) { return open(addr, cfg) },
		},
		Full: func(ctx context.Context) (string, func(context.Context) error, error) {
			topic := newTopic()
			return topic, b.command("config", "set", "maxmemory", 0), errors.Join(create(topic)(ctx), b.do(ctx, "config", "set", "maxmemory", 1))
		},
		Later: func(context.Context) (string, func(context.Context) error, error) {
			topic := newTopic()
			return topic, create(topic), nil
		},
		Expiring: func(ctx context.Context) (relay.Publisher, func(context.Context) error, func(context.Context) error, error) {
			var secret atomic.Value
			renew := func(ctx context.Context) error {
				secret.Store(uuid.NewString())
				return b.do(ctx, "acl", "setuser", "rotating", "on", "~*", "+xadd", ">"+secret.Load().(string))
			}
			p, err := redis.Connect(&goredis.Options{Addr: b.address(), Dialer: dialUntimed, CredentialsProvider: func() (string, string) { return "rotating", secret.Load().(string) }}, cfg)
			return p, b.command("acl", "deluser", "rotating"), renew, errors.Join(err, renew(ctx))
		},
		KeepsNil: true, Secret: password,
	}
	suite.LongExceptMain(t, suite.Publishers)
	publishtest.Run(t, target)
	cfg.MissingGrace, target.Unknown, target.Remedy = time.Millisecond, "topic:nowhere", "MKSTREAM"
	t.Run("ShortGrace", func(t *testing.T) { suite.Run(t, target, "^Refuse/Unknown") })
}

func message(topic string) relay.Message { return suite.Message(topic, "key") }

// deliver publishes m until it is accepted. It fails the test on any error other than Unavailable.
func deliver(t *testing.T, p relay.Publisher, m relay.Message) {
	t.Helper()
	await.True(t, "a message to be accepted", func() bool {
		err := suite.Publish(t, p, m)[0]
		if err != nil && !relay.IsUnavailable(err) {
			t.Fatalf("Publish = %v, want nil or an Unavailable error", err)
		}
		return err == nil
	})
}

func connect(t *testing.T, b *broker, c redis.Config) relay.Publisher {
	t.Helper()
	return connectAs(t, b, "", c)
}

func connectAs(t *testing.T, b *broker, user string, c redis.Config) relay.Publisher {
	t.Helper()
	p, err := redis.Connect(&goredis.Options{Addr: b.address(), Username: user, Password: password, Dialer: dialUntimed}, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// The server accepts messages after a refused one, so the publisher cannot keep order.
func TestRefusals(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	c := b.client()
	defer c.Close()
	if err := c.Set(t.Context(), "text", "x", 0).Err(); err != nil {
		t.Fatal(err)
	}
	p := connect(t, b, redis.Config{})
	topic := newTopic()
	errs := suite.Publish(t, p, message("text"), message(topic), message(""))
	if !relay.IsPermanent(errs[0]) || errs[1] != nil || !relay.IsPermanent(errs[2]) {
		t.Errorf("Publish = %v, want the first and last messages refused permanently", errs)
	}
	if _, ok := p.(relay.Orderer); ok {
		t.Error("the publisher is a relay.Orderer, but cannot keep order")
	}
	if err := c.ConfigSet(t.Context(), "maxmemory", "1").Err(); err != nil {
		t.Fatal(err)
	}
	if err := suite.Publish(t, p, message(topic))[0]; !relay.IsBackpressure(err) || !strings.Contains(err.Error(), "OOM") {
		t.Errorf("a server that is full: %v, want backpressure", err)
	}
	wrong, err := redis.Connect(&goredis.Options{Addr: b.address(), Password: "sesame", Dialer: dialUntimed}, redis.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer wrong.Close()
	if err := suite.Publish(t, wrong, message(topic))[0]; !relay.IsUnavailable(err) || strings.Contains(err.Error(), "sesame") {
		t.Errorf("a wrong password: %v, want it unavailable", err)
	}
}

func TestStreamAndMaxLen(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	c := b.client()
	defer c.Close()
	p, err := redis.New(c, redis.Config{Stream: func(topic string) string { return "shop:" + topic }, MaxLen: 1000, Source: "/shop"})
	if err != nil {
		t.Fatal(err)
	}
	for range 5 {
		publishMany(t, p, "orders", 1000)
	}
	n, err := c.XLen(t.Context(), "shop:orders").Result()
	if err != nil || n < 1000 || n > 1500 {
		t.Errorf("the stream has %d entries (%v), want about 1000", n, err)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
	if err := c.Ping(t.Context()).Err(); err != nil {
		t.Errorf("the caller's client was closed: %v", err)
	}
}

// With Replicas, a message is accepted only once a replica has it.
func TestReplicas(t *testing.T) {
	t.Parallel()
	master := newBroker(t)
	replica := newBroker(t, "--replicaof", fmt.Sprintf("127.0.0.1 %d", master.port))
	p := connect(t, master, redis.Config{Replicas: 1, ReplicaTimeout: 300 * time.Millisecond})
	topic := newTopic()
	await.NoError(t, "the replica to catch up", func(context.Context) error {
		err := errors.Join(suite.Publish(t, p, message(topic), message(topic))...)
		if err != nil && !relay.IsUnavailable(err) {
			t.Fatal(err)
		}
		return err
	})
	if got, err := replica.consume(t.Context(), topic); err != nil || len(got) < 2 {
		t.Errorf("2 messages were accepted and the replica has %d: %v", len(got), err)
	}
	if err := replica.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, err := range suite.Publish(t, p, message(topic), message(topic)) {
		if !relay.IsUnavailable(err) || !strings.Contains(err.Error(), "0 of 1 replicas") {
			t.Errorf("without a replica: %v, want it unavailable", err)
		}
	}
	if err := suite.Publish(t, connect(t, master, redis.Config{}), message(topic))[0]; err != nil {
		t.Errorf("without Replicas: %v", err)
	}
}

func TestDeduplicate(t *testing.T) {
	t.Parallel()
	b := launch(t, recent(t), "stream-idmp-duration 3600") // by default, Redis forgets an id after 100 seconds
	topic := newTopic()
	ms := messages(topic, 1000) // more ids than Redis remembers per IDMP producer
	check := func(what string, c redis.Config, want int) {
		t.Helper()
		err := errors.Join(suite.Publish(t, connect(t, b, c), ms...)...)
		got, _ := strconv.Atoi(b.must(t, "xlen", topic))
		if err != nil || got != want {
			t.Fatalf("%s: %d entries (%v), want %d", what, got, err, want)
		}
	}
	// Redis must not remember the ids of messages that it refuses.
	b.must(t, "xgroup", "create", topic, "group", "$", "mkstream")
	for _, fault := range []string{"maxmemory", "min-replicas-to-write"} {
		b.must(t, "config", "set", fault, 1)
		if slices.Contains(suite.Publish(t, connect(t, b, redis.Config{}), ms...), nil) {
			t.Fatalf("a message was accepted with %s 1", fault)
		}
		b.must(t, "config", "set", fault, 0)
	}
	check("first try", redis.Config{}, 1000)
	check("retry", redis.Config{NoCreate: true, MaxLen: 5000}, 1000)
	if err := errors.Join(b.Kill(t.Context()), b.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
	check("retry after a crash", redis.Config{}, 1000)
	ms[0].Replay++
	check("replay", redis.Config{}, 1001)
	check("another source", redis.Config{Source: "/other"}, 2001)
	check("turned off", redis.Config{NoDeduplicate: true}, 3001)
}

func TestOnlyARepeatIsDropped(t *testing.T) {
	t.Parallel()
	b := launch(t, recent(t), "stream-idmp-duration 3600")
	p := connect(t, b, redis.Config{Stream: func(string) string { return "all" }})
	ms := slices.Repeat([]relay.Message{message("orders")}, 5)
	ms[1].Prefix, ms[2].Prefix, ms[3].Topic, ms[4].Source = "acme.", "globex.", "refunds", "/other"
	for range 2 {
		if err := errors.Join(suite.Publish(t, p, ms...)...); err != nil {
			t.Fatal(err)
		}
		b.expectLength(t, "all", len(ms), len(ms))
	}
}

// WAIT covers only what its own connection wrote, and a dropped duplicate writes nothing.
// Redis 8.6.1 shows this; 8.8 does not.
func TestRetryWaitsForReplicas(t *testing.T) {
	t.Parallel()
	master := launch(t, recent(t), "")
	replica := launch(t, recent(t), fmt.Sprintf("replicaof 127.0.0.1 %d", master.port))
	cfg := redis.Config{Replicas: 1, ReplicaTimeout: 100 * time.Millisecond}
	deliver(t, connect(t, master, cfg), message(newTopic()))
	if err := replica.Pause(t.Context()); err != nil {
		t.Fatal(err)
	}
	m := message(newTopic())
	for try := range 2 {
		if err := suite.Publish(t, connect(t, master, cfg), m)[0]; !relay.IsUnavailable(err) {
			t.Errorf("try %d while the replica is stopped: %v, want it unavailable", try+1, err)
		}
	}
}

func TestProbe(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b, redis.Config{}).(relay.Prober)
	if found, err := p.Probe(t.Context()); err != nil || len(found.Warnings) != 0 || !strings.HasSuffix(found.Summary, b.address()) {
		t.Errorf("Probe of a safe server = %+v, %v, want its address and no warnings", found, err)
	}
	b.must(t, "config", "set", "appendonly", "no", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru")
	if _, err := p.Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "appendonly yes") || !strings.Contains(err.Error(), "noeviction") {
		t.Errorf("Probe of a server configured as a cache = %v, want both causes", err)
	}
	if found, err := connect(t, b, redis.Config{Volatile: true}).(relay.Prober).Probe(t.Context()); err != nil || len(found.Warnings) != 2 {
		t.Errorf("Probe of that server with Volatile = %+v, %v, want two warnings", found, err)
	}
	b.must(t, "acl", "setuser", "default", "-info")
	if found, err := p.Probe(t.Context()); err != nil || !strings.Contains(found.Summary, "INFO not allowed") {
		t.Errorf("Probe without the INFO permission = %+v, %v, want a summary that says so", found, err)
	}
	_ = b.Kill(t.Context())
	if _, err := p.Probe(t.Context()); err == nil {
		t.Error("the probe of a dead server succeeded")
	}
}

func TestPermission(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.must(t, "acl", "setuser", "default", "resetkeys", "~mine")
	if errs := suite.Publish(t, connect(t, b, redis.Config{}), message("other"), message("mine")); !relay.IsBackpressure(errs[0]) || errs[1] != nil {
		t.Errorf("Publish = %v, want backpressure for the first message only", errs)
	}
}

func TestPrefixOfMessage(t *testing.T) {
	b := newBroker(t)
	m := message("orders")
	m.Prefix = "acme."
	deliver(t, connect(t, b, redis.Config{}), m)
	if n := b.must(t, "xlen", "acme.orders"); n != "1" {
		t.Errorf("stream acme.orders has %s entries, want 1", n)
	}
}

func TestPlainHeaders(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	m := message(newTopic())
	m.Headers = map[string]string{"traceparent": "00-1", "X-Tenant": "acme", "id": "7", "data": "x", "nodata": "true"}
	deliver(t, connect(t, b, redis.Config{PlainHeaders: []string{"*"}}), m)
	if raw := b.must(t, "xrange", m.Topic, "-", "+"); !strings.Contains(raw, " X-Tenant acme ") || strings.Count(raw, " traceparent 00-1 ") != 1 {
		t.Errorf("the entry is %s, want the field X-Tenant and exactly one traceparent", raw)
	}
	if got, err := b.consume(t.Context(), m.Topic); err != nil || got[0].ID != m.ID || !maps.Equal(got[0].Headers, m.Headers) {
		t.Errorf("decoded %+v (%v), want %+v", got, err, m)
	}
}

func TestConfigIsChecked(t *testing.T) {
	for _, bad := range []redis.Config{{Source: "a b"}, {MaxLen: -1}, {Replicas: -1}, {ReplicaTimeout: -1}, {ReplicaTimeout: time.Microsecond}} {
		if _, err := open("127.0.0.1:1", bad); err == nil {
			t.Errorf("%+v was accepted, want an error", bad)
		}
		if _, err := redis.New(nil, bad); err == nil {
			t.Errorf("%+v was accepted, want an error", bad)
		}
	}
	for _, o := range []*goredis.Options{nil, {}} {
		if _, err := redis.Connect(o, redis.Config{}); err == nil {
			t.Errorf("%+v was accepted, want an error", o)
		}
	}
}

func TestDecodeForeign(t *testing.T) {
	for _, values := range []map[string]any{nil, {"specversion": "0.3"}, {"specversion": "1.0", "id": "7"}, {"specversion": 1}} {
		if _, err := redis.Decode(values); err == nil {
			t.Errorf("Decode(%v) succeeded, want an error", values)
		}
	}
}

func ExampleDecode() {
	// This is an entry as XREADGROUP returns it.
	m, err := redis.Decode(map[string]any{
		"specversion": "1.0", "id": "0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11", "source": "/shop", "type": "order.placed", "subject": "42",
		"topic": "orders", "attempt": "2", "headers": `{"X-Tenant":"acme"}`, "data": `{"total":7}`,
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(m.ID, m.Key, m.Type, m.Attempt, m.Headers)
	fmt.Printf("%s\n", m.Payload)
	// Output:
	// 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11 42 order.placed 2 map[X-Tenant:acme]
	// {"total":7}
}

// BenchmarkPublish publishes 500 messages per call, as a relay does, to a server that syncs every write.
func BenchmarkPublish(b *testing.B) {
	server := newBroker(b)
	p, err := open(server.address(), redis.Config{MaxLen: 10_000})
	if err != nil {
		b.Fatal(err)
	}
	suite.Benchmark(b, p, newTopic(), 1)
}
