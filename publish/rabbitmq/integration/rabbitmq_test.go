package integration_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/relay"
)

// route splits a topic of the form exchange!key into its parts. Any other topic goes to the queue of its name.
func route(topic string) (exchange, key string) {
	if exchange, key, found := strings.Cut(topic, "!"); found {
		return exchange, key
	}
	return "", topic
}

func target(t *testing.T, b *broker, queues string, grace time.Duration) publishtest.Target {
	t.Helper()
	open := func(addr string) (relay.Publisher, error) {
		return rabbitmq.Connect("amqp://"+user+":"+password+"@"+addr, rabbitmq.Config{Route: route, MissingGrace: grace}, amqp.Config{})
	}
	return publishtest.Target{
		New:     func(context.Context) (relay.Publisher, error) { return open(b.Address) },
		Topic:   func(ctx context.Context) (string, error) { return b.newTopic(ctx, queues) },
		Consume: b.consume,
		Kill:    b.Kill, Start: b.Start,
		Pause: b.Pause, Resume: b.Resume,
		Network: &publishtest.Network{
			Address: b.Address,
			New:     func(_ context.Context, addr string) (relay.Publisher, error) { return open(addr) },
		},
		Full:    b.full,
		Partial: func(context.Context) (string, error) { return b.halfFull(t), nil },
		Later: func(context.Context) (string, func(context.Context) error, error) {
			topic := "topic." + uuid.NewString()
			return topic, func(context.Context) error { return b.declare(topic, queues, nil) }, nil
		},
		Expiring: b.expiring,
		TooLarge: 16<<20 + 1,
		KeepsNil: true, Secret: password,
		Patience: 3 * time.Minute, // includes the broker's restart
	}
}

// Classic queues confirm differently from quorum queues.
func testClassicQueues(t *testing.T, b *broker) {
	suite.Run(t, target(t, b, amqp.QueueTypeClassic, time.Hour), "^(Accept|Outage/Killed|Order/AcrossOutage)")
}

func testShortGrace(t *testing.T, b *broker) {
	short := target(t, b, amqp.QueueTypeQuorum, time.Millisecond)
	short.Unknown, short.Remedy, short.Unroutable = "nowhere!key", "declare exchange --name nowhere", "amq.topic!nobody"
	suite.Run(t, short, suite.Missing)
}

func TestPublisher(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	t.Run("ShortGrace", func(t *testing.T) { testShortGrace(t, b) })
	suite.LongExceptMain(t, suite.Publishers)
	level.LongScenarios(t, "restarts the broker", "Accept/AckedIsDurable")
	publishtest.Run(t, target(t, b, amqp.QueueTypeQuorum, time.Hour))
}

// connect returns a publisher that has no grace period unless c sets one.
func connect(tb testing.TB, servers string, c rabbitmq.Config) *rabbitmq.Publisher {
	tb.Helper()
	c.MissingGrace = cmp.Or(c.MissingGrace, -1)
	p, err := rabbitmq.Connect(servers, c, amqp.Config{Heartbeat: time.Minute})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = p.Close() })
	return p
}

func (b *broker) topic(tb testing.TB, kind string, args amqp.Table) string {
	tb.Helper()
	topic := "topic." + uuid.NewString()
	if err := b.declare(topic, kind, args); err != nil {
		tb.Fatal(err)
	}
	return topic
}

func (b *broker) arrived(tb testing.TB, topic string) map[uuid.UUID]int {
	tb.Helper()
	all, err := b.consume(tb.Context(), topic)
	if err != nil {
		tb.Fatal(err)
	}
	n := make(map[uuid.UUID]int)
	for i := range all {
		n[all[i].ID]++
	}
	return n
}

// TestServer shares one real server among the tests that go beyond the suite.
func TestServer(t *testing.T) {
	level.Long(t, "goes beyond the main promises")
	t.Parallel()
	b := newBroker(t)
	for _, c := range []struct {
		name string
		run  func(*testing.T, *broker)
	}{
		{"Returns", testReturns},
		{"ReturnOfLongHeaders", testReturnOfLongHeaders},
		{"Unrouted", testUnrouted},
		{"Refusals", testRefusals},
		{"CreateQueues", testCreateQueues},
		{"ServersOwnLimit", testServersOwnLimit},
		{"NackAmongAcks", testNackAmongAcks},
		{"NackWhileConsuming", testNackWhileConsuming},
		{"MissingGrace", testMissingGrace},
		{"Renewal", testRenewal},
		{"Headers", testHeaders},
		{"Probe", testProbe},
		{"Recall", testRecall},
		{"ExchangeGoes", testExchangeGoes},
		{"Access", testAccess},
		{"Alarm", testAlarm},
		{"ConnectionForced", testConnectionForced},
		{"HungWrite", testHungWrite},
		{"ClassicQueues", testClassicQueues},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, b) })
	}
}

// With routable and unroutable messages mixed in concurrent calls, exactly the routable ones
// are accepted.
func testReturns(t *testing.T, b *broker) {
	p := connect(t, b.URL(), rabbitmq.Config{})
	there := b.topic(t, amqp.QueueTypeClassic, nil)
	var mu sync.Mutex
	var accepted []uuid.UUID
	var calls sync.WaitGroup
	for range 4 {
		calls.Go(func() {
			for range 4 {
				ms := make([]relay.Message, 600) // more than a wave
				for i := range ms {
					if ms[i] = suite.Message(there, ""); ms[i].ID[0]%2 == 0 {
						ms[i].Topic = "nowhere"
					}
				}
				for i, err := range suite.Publish(t, p, ms...) {
					if away := ms[i].Topic == "nowhere"; away != relay.IsPermanent(err) || !away && err != nil {
						t.Errorf("topic %s: got %v, want a permanent error for topic nowhere and nil for others", ms[i].Topic, err)
						return
					}
					if err == nil {
						mu.Lock()
						accepted = append(accepted, ms[i].ID)
						mu.Unlock()
					}
				}
			}
		})
	}
	calls.Wait()
	if q, err := b.open(t).QueueDeclarePassive(there, true, false, false, false, nil); err != nil || q.Messages != len(accepted) {
		t.Errorf("%d messages were accepted and %d arrived (%v)", len(accepted), q.Messages, err)
	}
	b.drain(t, there)(accepted)
}

// The server returns a message with its headers, and the client must be able to read the longest that are sent.
func testReturnOfLongHeaders(t *testing.T, b *broker) {
	p := connect(t, b.URL(), rabbitmq.Config{})
	m := suite.Message("nowhere", "a")
	m.Type, m.ContentType = strings.Repeat("t", 255), "text/"+strings.Repeat("c", 250)
	for size := frameMax; ; size-- {
		m.Headers = map[string]string{"a": strings.Repeat("x", size)}
		if got := fmt.Sprint(suite.Publish(t, p, m)[0]); !strings.Contains(got, "frame_max") {
			if !strings.Contains(got, "there is no queue") {
				t.Errorf("Publish with a header of %d bytes = %s, want the message returned", size, got)
			}
			return
		}
	}
}

func testUnrouted(t *testing.T, b *broker) {
	queue := b.topic(t, amqp.QueueTypeClassic, nil)
	b.bind(t, queue, "amq.topic", queue, nil)
	unrouted := suite.Message("amq.topic!nobody", "a")
	err := suite.Publish(t, connect(t, b.URL(), rabbitmq.Config{Route: route}), unrouted)[0]
	if !relay.IsPermanent(err) || !strings.Contains(err.Error(), "allow_unrouted=true") {
		t.Errorf("Publish = %v, want a permanent error that names the option", err)
	}
	errs := suite.Publish(t, connect(t, b.URL(), rabbitmq.Config{Route: route, AllowUnrouted: true}),
		unrouted, suite.Message("amq.topic!"+queue, "b"), suite.Message("nowhere", "c"), suite.Message("nowhere!key", "d"))
	if errs[0] != nil || errs[1] != nil || !relay.IsPermanent(errs[2]) || !relay.IsPermanent(errs[3]) {
		t.Errorf("Publish = %v, want only the missing queue and the missing exchange to fail", errs)
	}
	if got := b.arrived(t, queue); len(got) != 1 {
		t.Errorf("%d messages arrived, want 1", len(got))
	}
}

func testRefusals(t *testing.T, b *broker) {
	p := connect(t, b.URL(), rabbitmq.Config{Route: route, MaxBytes: 1000})
	there := b.topic(t, amqp.QueueTypeQuorum, nil)
	payload := suite.Message(there, "a")
	payload.Payload = make([]byte, 1001)
	large := suite.Message(there, "a")
	large.Headers = map[string]string{"a": strings.Repeat("x", 140_000)}
	name := suite.Message(there, "b")
	name.Headers = map[string]string{strings.Repeat("x", 250): "v"}
	kind := suite.Message(there, "c")
	kind.Type = strings.Repeat("x", 256)
	for _, c := range []struct {
		m    relay.Message
		want string
	}{
		{payload, "at most 1000 are sent"},
		{large, "frame_max"},
		{name, "shorten it"},
		{kind, "shorten them"},
		{suite.Message("nobody.declared.it", "d"), "rabbitmqadmin declare queue --name nobody.declared.it"},
		{suite.Message("amq.topic!unbound", "e"), "rabbitmqadmin declare binding --source amq.topic"},
		{suite.Message("missing!unbound", "e"), "rabbitmqadmin declare exchange --name missing"},
		{suite.Message("", "f"), "no name"},
		{suite.Message(strings.Repeat("x", 256), "g"), "0 and 256 bytes"},
		{suite.Message(strings.Repeat("x", 256)+"!a", "g"), "256 and 1 bytes"},
	} {
		errs := suite.Publish(t, p, suite.Message(there, "x"), c.m, suite.Message(there, "y"))
		if err := errs[1]; !relay.IsPermanent(err) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Publish = %v, want a permanent error that contains %q", err, c.want)
		}
		if err := errs[1]; err != nil && strings.Contains(err.Error(), "channel closed") {
			t.Errorf("the message was sent and the server closed the channel, want it refused first: %v", err)
		}
		if errs[0] != nil || errs[2] != nil {
			t.Errorf("%q: the other messages failed: %v", c.want, errs)
		}
	}
	if _, ok := relay.Publisher(p).(relay.Orderer); ok {
		t.Error("the publisher is a relay.Orderer, but cannot keep order")
	}
}

func testCreateQueues(t *testing.T, b *broker) {
	p := connect(t, b.URL(), rabbitmq.Config{CreateQueues: true, Source: "/shop"})
	fresh := "fresh." + uuid.NewString()
	classic := b.topic(t, amqp.QueueTypeClassic, nil)
	if err := errors.Join(suite.Publish(t, p, suite.Message(fresh, "a"), suite.Message(classic, "a"))...); err != nil {
		t.Fatal(err)
	}
	ch := b.open(t)
	await.True(t, "one message in the new queue", func() bool { // a quorum queue that is slow to answer counts as empty
		q, err := ch.QueueDeclarePassive(fresh, true, false, false, false, nil)
		must(t, err)
		return q.Messages == 1
	})
	if err := b.declare(fresh, amqp.QueueTypeQuorum, amqp.Table{single: true, deliveryLimit: 1_000_000_000}); err != nil {
		t.Errorf("the new queue is not a durable quorum queue as a source declares it: %v", err)
	}
	ch, err := b.channel()
	if err != nil {
		t.Fatal(err)
	}
	defer ch.Close()
	if _, err := ch.QueueDelete(fresh, false, false, false); err != nil {
		t.Fatal(err)
	}
	m := suite.Message(fresh, "a")
	if err := suite.Publish(t, p, m)[0]; !relay.IsBackpressure(err) {
		t.Errorf("Publish to a deleted queue = %v, want backpressure", err)
	}
	if err := suite.Publish(t, p, m)[0]; err != nil {
		t.Errorf("second Publish to a deleted queue = %v, want nil", err)
	}
}

// A lower size limit on the server closes the channel. Only the oversized message fails.
func testServersOwnLimit(t *testing.T, b *broker) {
	b.control(t, "eval", "persistent_term:put(max_message_size, 20000).")
	defer b.control(t, "eval", "persistent_term:put(max_message_size, 16777216).")
	p := connect(t, b.URL(), rabbitmq.Config{})
	there := b.topic(t, amqp.QueueTypeQuorum, nil)
	var ms []relay.Message
	for i := range 40 {
		ms = append(ms, suite.Message(there, fmt.Sprintf("key-%d", i)))
	}
	ms[7].Payload, ms[31].Payload = make([]byte, 20001), make([]byte, 30000)
	var calls sync.WaitGroup
	calls.Go(func() { // a concurrent call, which uses another channel
		if err := errors.Join(suite.Publish(t, p, ms[8:31]...)...); err != nil {
			t.Error(err)
		}
	})
	for i, err := range suite.Publish(t, p, ms...) {
		if bad := i == 7 || i == 31; bad && (!relay.IsPermanent(err) || !strings.Contains(err.Error(), "raise the server's max_message_size")) || !bad && err != nil {
			t.Errorf("message %d: got %v, want only messages 7 and 31 refused permanently, with the remedy", i, err)
		}
	}
	calls.Wait()
	got := b.arrived(t, there)
	if len(got) != 38 || got[ms[7].ID] != 0 {
		t.Errorf("%d messages arrived, want 38", len(got))
	}
}

func testMissingGrace(t *testing.T, b *broker) {
	p := connect(t, b.URL(), rabbitmq.Config{Route: route, MissingGrace: time.Hour})
	for _, err := range suite.Publish(t, p, suite.Message("nowhere", "a"), suite.Message("nowhere!a", "b"), suite.Message("amq.topic!unbound", "c")) {
		if !relay.IsBackpressure(err) {
			t.Errorf("Publish = %v, want backpressure", err)
		}
	}
	// An unroutable message must not pause its topic forever while others get through.
	b.bind(t, b.topic(t, amqp.QueueTypeClassic, nil), "amq.headers", "", amqp.Table{"cloudEvents_subject": "bound"})
	p = connect(t, b.URL(), rabbitmq.Config{Route: route, MissingGrace: 50 * time.Millisecond})
	stray := suite.Message("amq.headers!", "unbound")
	await.True(t, "the grace to end", func() bool {
		errs := suite.Publish(t, p, suite.Message(stray.Topic, "bound"), stray)
		if errs[0] != nil || errs[1] == nil {
			t.Fatalf("got %v, want only the second refused", errs)
		}
		return relay.IsPermanent(errs[1])
	})
}

func testHeaders(t *testing.T, b *broker) {
	m := suite.Message(b.topic(t, amqp.QueueTypeClassic, nil), "a")
	m.ContentType = "application/cloudevents+json"
	plain := map[string]bool{"traceparent": true, "X-Tenant": true, "x-request-id": true, "x-delay": false, "CC": false, "BCC": false, strings.Repeat("X", 256): false}
	m.Headers = make(map[string]string)
	for name := range plain {
		m.Headers[name] = "a b"
	}
	if err := suite.Publish(t, connect(t, b.URL(), rabbitmq.Config{PlainHeaders: []string{"*", "x-request-id", "CC"}}), m)[0]; err != nil {
		t.Fatal(err)
	}
	d, _, err := b.open(t).Get(m.Topic, true)
	if err != nil || d.ContentType != "" {
		t.Fatalf("content_type is %q (%v), want none", d.ContentType, err)
	}
	for name, want := range plain {
		if got := d.Headers[name] == "a b"; got != want {
			t.Errorf("header %s was sent under its own name: %t, want %t", name, got, want)
		}
	}
	if got, err := rabbitmq.Decode(&d); err != nil || got.ContentType != m.ContentType || !maps.Equal(got.Headers, m.Headers) {
		t.Errorf("decoded %+v (%v), want %+v", got, err, m)
	}
}

func testProbe(t *testing.T, b *broker) {
	found, err := connect(t, b.URL(), rabbitmq.Config{}).Probe(t.Context())
	if err != nil || !strings.HasPrefix(found.Summary, "RabbitMQ 4.") || !strings.HasSuffix(found.Summary, b.Address+", virtual host /") {
		t.Errorf("Probe = %+v, %v, want a summary with the version, address and virtual host", found, err)
	}
	if _, err := connect(t, "amqp://app:sesame@"+b.Address, rabbitmq.Config{}).Probe(t.Context()); err == nil || strings.Contains(err.Error(), "sesame") {
		t.Errorf("Probe = %v, want an error without the password", err)
	}
}

// Publishing to a deleted exchange closes the channel.
func testExchangeGoes(t *testing.T, b *broker) {
	p := connect(t, b.URL(), rabbitmq.Config{Route: route})
	ch, err := b.channel()
	if err != nil {
		t.Fatal(err)
	}
	defer ch.Close()
	there := b.topic(t, amqp.QueueTypeQuorum, nil)
	declare := func() {
		if err := errors.Join(ch.ExchangeDeclare("gone", "fanout", true, false, false, false, nil), ch.QueueBind(there, "", "gone", false, nil)); err != nil {
			t.Fatal(err)
		}
	}
	declare()
	if err := suite.Publish(t, p, suite.Message("gone!a", "a"))[0]; err != nil {
		t.Fatal(err)
	}
	if err := ch.ExchangeDelete("gone", false, false); err != nil {
		t.Fatal(err)
	}
	errs := suite.Publish(t, p, suite.Message(there, "b"), suite.Message("gone!a", "a"), suite.Message(there, "c"))
	if errs[0] != nil || errs[2] != nil || !relay.IsPermanent(errs[1]) || !strings.Contains(errs[1].Error(), "declare the exchange") {
		t.Errorf("Publish = %v, want the second message refused permanently and the others accepted", errs)
	}
	declare()
	if err := suite.Publish(t, p, suite.Message("gone!a", "a"))[0]; err != nil {
		t.Errorf("Publish after the exchange was recreated = %v, want nil", err)
	}
}

// Errors for refused logins and permissions explain why, without showing the credentials.
func testAccess(t *testing.T, b *broker) {
	b.control(t, "add_user", "reader", "sesame")
	b.control(t, "set_permissions", "reader", "", "^allowed$", ".*")
	for _, c := range []struct {
		url, topic, want string
		everyTopic       bool
	}{
		{"amqp://app:sesame@" + b.Address, "x", "username or password not allowed", true},
		{"amqp://app:hunter2@" + b.Address + "/elsewhere", "x", "elsewhere", true},
		{"amqps://app:hunter2@" + b.Address, "x", "tls", true},
		{"amqp://reader:sesame@" + b.Address, "amq.topic!x", "permission", false},
	} {
		err := suite.Publish(t, connect(t, c.url, rabbitmq.Config{Route: route}), suite.Message(c.topic, "a"))[0]
		if !relay.IsUnavailable(err) || relay.IsBackpressure(err) == c.everyTopic || !strings.Contains(err.Error(), c.want) ||
			strings.Contains(err.Error(), "sesame") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("Publish = %v, want a pause (of every topic: %t) with %q and no password", err, c.everyTopic, c.want)
		}
	}
	// Only the second server works.
	p := connect(t, "amqp://127.0.0.1:1,"+b.URL(), rabbitmq.Config{})
	if err := suite.Publish(t, p, suite.Message(b.topic(t, amqp.QueueTypeQuorum, nil), "a"))[0]; err != nil {
		t.Error(err)
	}
}

// During a memory alarm the first call waits and later calls fail at once. Publishing
// resumes afterwards.
func testAlarm(t *testing.T, b *broker) {
	p := connect(t, b.URL(), rabbitmq.Config{})
	there := b.topic(t, amqp.QueueTypeQuorum, nil)
	if err := suite.Publish(t, p, suite.Message(there, "a"))[0]; err != nil {
		t.Fatal(err)
	}
	b.control(t, "set_vm_memory_high_watermark", "absolute", "1MB")
	defer b.control(t, "set_vm_memory_high_watermark", "0.6")
	ms := make([]relay.Message, 40)
	for i := range ms {
		ms[i] = suite.Message(there, fmt.Sprintf("key-%d", i))
		ms[i].Payload = make([]byte, 200_000) // in total, more than the network buffers hold
	}
	blocked := func(err error) bool {
		return relay.IsUnavailable(err) && strings.Contains(err.Error(), "blocks publishers")
	}
	// Cancel the first call once the publisher has noticed the alarm. To find out when, keep publishing
	// a message with oversized headers: it is never sent, but its error changes. The probe must not make the
	// server close a channel. The client reads nothing until it has replied to that, and its socket is full.
	probe := suite.Message(there, "a")
	probe.Headers = map[string]string{"a": strings.Repeat("x", 140_000)}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() {
		defer cancel()
		for known := false; !known && backoff.Sleep(ctx, 10*time.Millisecond); {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			known = blocked(p.Publish(ctx, []relay.Message{probe})[0])
			cancel()
		}
	}()
	if err := p.Publish(ctx, ms)[len(ms)-1]; !blocked(err) {
		t.Errorf("the first call: %v, want it unavailable", err)
	}
	for range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := p.Publish(ctx, ms)[len(ms)-1]; !blocked(err) || ctx.Err() != nil {
			t.Errorf("a later call: %v, want it unavailable before its context ends (%v)", err, ctx.Err())
		}
		cancel()
	}
	b.control(t, "set_vm_memory_high_watermark", "0.6")
	await.NoError(t, "publishing to resume", func(context.Context) error {
		err := errors.Join(suite.Publish(t, p, ms...)...)
		if relay.IsPermanent(err) {
			t.Fatal(err)
		}
		return err
	})
	if got := b.arrived(t, there); len(got) != len(ms)+1 {
		t.Errorf("%d messages arrived, want %d", len(got), len(ms)+1)
	}
}

// An operator closes connections during concurrent calls.
func testConnectionForced(t *testing.T, b *broker) {
	p := connect(t, b.URL(), rabbitmq.Config{})
	there := b.topic(t, amqp.QueueTypeQuorum, nil)
	over := make(chan struct{})
	var accepted []uuid.UUID
	var calls sync.WaitGroup
	calls.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-over:
				return
			default:
			}
			ms := []relay.Message{suite.Message(there, "a"), suite.Message(there, "b")}
			for i, err := range suite.Publish(t, p, ms...) {
				switch {
				case err == nil:
					accepted = append(accepted, ms[i].ID)
				case !relay.IsUnavailable(err):
					t.Errorf("Publish = %v, want an Unavailable error", err)
				}
			}
		}
	})
	for range 2 {
		b.control(t, "close_all_connections", "maintenance")
	}
	close(over)
	calls.Wait()
	got := b.arrived(t, there)
	for _, id := range accepted {
		if got[id] == 0 {
			t.Fatal("an accepted message did not arrive")
		}
	}
	if len(accepted) == 0 {
		t.Error("nothing was accepted")
	}
}

// watched is a connection that signals when it is closed.
type watched struct {
	net.Conn
	closed func()
}

func (w watched) Close() error {
	w.closed()
	return w.Conn.Close()
}

func testRecall(t *testing.T, b *broker) {
	topic := b.topic(t, amqp.QueueTypeClassic, nil)
	suite.Recalls(t, connect(t, b.URL(), rabbitmq.Config{}), topic)
	queue, err := b.open(t).QueueDeclarePassive(topic, true, false, false, false, nil)
	if err != nil || queue.Messages != 1 {
		t.Errorf("the queue has %d messages (%v), want only the accepted one", queue.Messages, err)
	}
}

// Dropping the connection to a silent server frees a blocked write.
func testHungWrite(t *testing.T, b *broker) {
	closed := make(chan struct{})
	note := sync.OnceFunc(func() { close(closed) })
	p, err := rabbitmq.Connect(b.URL(), rabbitmq.Config{}, amqp.Config{Dial: func(network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(t.Context(), network, addr)
		return watched{conn, note}, err
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	there := b.topic(t, amqp.QueueTypeQuorum, nil)
	if err := suite.Publish(t, p, suite.Message(there, "a"))[0]; err != nil {
		t.Fatal(err)
	}
	if err := b.Pause(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = b.Resume(context.Background()) }()
	ms := make([]relay.Message, 80)
	for i := range ms {
		ms[i] = suite.Message(there, fmt.Sprintf("key-%d", i))
		ms[i].Payload = make([]byte, 200_000)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := p.Publish(ctx, ms)[0]; err == nil || relay.IsPermanent(err) {
		t.Errorf("Publish = %v, want an error that is not permanent", err)
	}
	select {
	case <-closed:
	case <-time.After(time.Minute):
		t.Error("the connection was not closed")
	}
}

// BenchmarkPublish publishes calls of 500 messages, as a relay hands them over.
func BenchmarkPublish(b *testing.B) {
	server := newBroker(b)
	for _, kind := range []string{amqp.QueueTypeQuorum, amqp.QueueTypeClassic} {
		b.Run(kind, func(b *testing.B) {
			topic := server.topic(b, kind, nil)
			p := connect(b, server.URL(), rabbitmq.Config{})
			suite.Benchmark(b, p, topic, 500)
		})
	}
}
