package integration_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/backuptest"
	"github.com/outbox-suite/outbox/internal/testing/jobtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func testSuite(t *testing.T, b *broker) {
	open := func(addr, queue string) (receive.Source, error) {
		return rabbitmq.NewSource("amqp://"+user+":"+password+"@"+addr, rabbitmq.SourceConfig{Queue: queue}, amqp.Config{})
	}
	for kind, args := range map[string]amqp.Table{
		amqp.QueueTypeQuorum:  {amqp.SingleActiveConsumerArg: true, "x-delivery-limit": -1},
		amqp.QueueTypeClassic: nil,
	} {
		t.Run(kind, func(t *testing.T) {
			if kind == amqp.QueueTypeClassic {
				level.Long(t, "repeats the suite on a second kind of queue")
				scenario.Omit(t, "does not depend on the kind of queue",
					"Outage/DownAtTheStart", "Receiver", "Restore", "Start", "Stop", "String")
			}
			suite.LongExceptMain(t, suite.Sources)
			target := sourcetest.Target{
				Outbox: backuptest.Outbox, Backup: backuptest.Backup,
				New: func(_ context.Context, queue string) (receive.Source, error) { return open(b.Address, queue) },
				Topic: func(context.Context) (string, error) {
					queue := "topic." + uuid.NewString()
					return queue, b.declare(queue, kind, args)
				},
				Publisher: func(context.Context) (relay.Publisher, error) {
					return rabbitmq.Connect(b.URL(), rabbitmq.Config{}, amqp.Config{})
				},
				Send: func(_ context.Context, queue string, headers map[string]string, body []byte) error {
					m := amqp.Publishing{Headers: amqp.Table{}, Body: body, DeliveryMode: amqp.Persistent}
					for name, value := range headers {
						m.Headers[name] = value
					}
					return b.publish("", queue, m)
				},
				Prefix: "cloudEvents:",
				Network: &sourcetest.Network{
					Address: b.Address,
					New:     func(_ context.Context, addr, queue string) (receive.Source, error) { return open(addr, queue) },
				},
				Kill: func(ctx context.Context) error {
					_ = b.Control(ctx, "eval", "[dets:sync(T) || T <- dets:all()].") // see newTopic; it fails if the server is down
					return b.Kill(ctx)
				},
				Start: b.Start,
				Recreate: func(_ context.Context, queue string) error {
					if err := b.remove(queue); err != nil {
						return err
					}
					if err := b.declare(queue, kind, args); !strings.Contains(fmt.Sprint(err), "inequivalent") { // a source may have been first
						return err
					}
					return nil
				},
				Forget:         func(_ context.Context, queue string) error { return b.remove(queue) },
				SharesPosition: true,
				SendHard:       func(_ context.Context, queue string, body []byte) error { return b.sendLong(queue, body) },
				Secret:         password, Patience: await.Patience,
			}
			jobtest.RunLong(t, target)
			sourcetest.Run(t, target)
		})
	}
}

// TestSource shares one real server among the suite and the tests that go beyond it.
func TestSource(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	t.Run("Server", func(t *testing.T) {
		level.Long(t, "goes beyond the main promises")
		testBeyondSuite(t, b)
	})
	t.Run("Recovery", func(t *testing.T) { testRecovery(t, b) })
	t.Run("Suite", func(t *testing.T) { testSuite(t, b) })
}

func testBeyondSuite(t *testing.T, b *broker) {
	var waits sync.WaitGroup
	waits.Go(func() { t.Run("Readers", func(t *testing.T) { testReaders(t, b) }) })
	waits.Go(func() { t.Run("RefusedCount", func(t *testing.T) { testRefusedCount(t, b) }) })
	for name, run := range map[string]func(*testing.T, *broker){
		"Takeovers":       testTakeovers,
		"ExistingQueues":  testExistingQueues,
		"QueuesThatGo":    testQueuesThatGo,
		"UncheckedQueues": testUncheckedQueues,
		"SingleInstance":  testSingleInstance,
		"CreatedQueue":    testCreatedQueue,
		"ConsumerTimeout": testConsumerTimeout,
		"Bindings":        testBindings,
		"QueueGoes":       testQueueGoes,
		"Flag":            testFlag,
		"Overtaken":       testOvertaken,
		"ForeignHeaders":  testForeignHeaders,
		"HardHeaders":     testHardHeaders,
		"LargeMessages":   testLargeMessages,
		"Permissions":     testPermissions,
	} {
		t.Run(name, func(t *testing.T) { run(t, b) })
	}
	waits.Wait()
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func source(tb testing.TB, servers string, cfg rabbitmq.SourceConfig, options amqp.Config) *rabbitmq.Source {
	tb.Helper()
	options.Heartbeat, cfg.Logger = time.Minute, cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	s, err := rabbitmq.NewSource(servers, cfg, options)
	must(tb, err)
	return s
}

// source returns a source of the queue that has the consumer's name.
func (b *broker) source(tb testing.TB) *rabbitmq.Source {
	tb.Helper()
	return source(tb, b.URL(), rabbitmq.SourceConfig{}, amqp.Config{})
}

// publish sends messages with new ids, and waits for their confirms.
func (b *broker) publish(exchange, key string, messages ...amqp.Publishing) error {
	ch, err := b.channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirms := make([]*amqp.DeferredConfirmation, len(messages))
	for i := range messages {
		messages[i].MessageId = uuid.NewString()
		if confirms[i], err = ch.PublishWithDeferredConfirm(exchange, key, false, false, messages[i]); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(confirms, func(c *amqp.DeferredConfirmation) bool { return !c.Wait() }) {
		return errors.New("a message was refused")
	}
	return nil
}

func (b *broker) send(tb testing.TB, exchange, key string, messages ...amqp.Publishing) {
	tb.Helper()
	must(tb, b.publish(exchange, key, messages...))
}

// numbers returns messages whose bodies count from first up to end.
func numbers(first, end int) (messages []amqp.Publishing) {
	for i := first; i < end; i++ {
		messages = append(messages, amqp.Publishing{Body: []byte(strconv.Itoa(i))})
	}
	return messages
}

// Instances end while they hold messages, more often than a quorum queue allows by default.
func testTakeovers(t *testing.T, b *broker) {
	lifted := b.topic(t, amqp.QueueTypeQuorum, amqp.Table{single: true})
	b.control(t, "set_policy", "--apply-to", "queues", "lifted", lifted, `{"delivery-limit":1000000000}`)
	for name, queue := range map[string]struct {
		name   string
		rounds int
	}{
		"declared":  {uuid.NewString(), 25},
		"policy":    {lifted, 25},
		"single":    {b.topic(t, amqp.QueueTypeClassic, amqp.Table{amqp.SingleActiveConsumerArg: true}), 3},
		"exclusive": {b.topic(t, amqp.QueueTypeClassic, nil), 3},
	} {
		t.Run(name, func(t *testing.T) {
			sink := &sinktest.Sink{Name: queue.name}
			active := sink.StartBlocked(t, b.source(t))
			active.Connected(t)
			b.send(t, "", queue.name, numbers(0, 1200)...)
			for range queue.rounds {
				active.Holds(t)
				next := sink.StartBlocked(t, b.source(t))
				next.Connected(t)
				if n := next.Offered.Load(); n > 0 {
					t.Fatalf("an instance on standby got %d messages", n)
				}
				active.Stop()
				active = next
			}
			active.Unblock()
			sink.Counts(t, 1200)
		})
	}
}

// If the server took back the overdue messages, the instance on standby would get them, and miss the next ones.
func testConsumerTimeout(t *testing.T, b *broker) {
	sink := &sinktest.Sink{Name: b.topic(t, amqp.QueueTypeQuorum, amqp.Table{amqp.SingleActiveConsumerArg: true, "x-delivery-limit": -1, amqp.ConsumerTimeoutArg: 1000})}
	b.send(t, "", sink.Name, numbers(0, 700)...)
	slow := sink.StartBlocked(t, b.source(t))
	slow.Holds(t)
	standby := sink.Start(t, b.source(t))
	standby.Until(t, "the timeout to pass", func() bool { return standby.Reports.Load() > 1 })
	if n := standby.Offered.Load(); n > 0 {
		t.Fatalf("an instance on standby got %d messages", n)
	}
	slow.Lags(t, 700)
	slow.Unblock()
	sink.Counts(t, 700)
}

func testBindings(t *testing.T, b *broker) {
	exchange := uuid.NewString()
	some, all := &sinktest.Sink{}, &sinktest.Sink{Name: uuid.NewString()}
	bound := source(t, b.URL(), rabbitmq.SourceConfig{Queue: uuid.NewString(), Exchange: exchange, RoutingKeys: []string{"orders.*", "refunds"}}, amqp.Config{})
	some.Start(t, bound).Fails(t, "declare exchange --name "+exchange)
	must(t, b.open(t).ExchangeDeclare(exchange, amqp.ExchangeTopic, true, false, false, false, nil))
	some.Start(t, bound).Connected(t)
	all.Start(t, source(t, b.URL(), rabbitmq.SourceConfig{Exchange: exchange}, amqp.Config{})).Connected(t)
	b.send(t, exchange, "orders.placed", numbers(0, 1)...)
	b.send(t, exchange, "other", numbers(9, 10)...)
	b.send(t, exchange, "refunds", numbers(1, 2)...)
	some.Counts(t, 2)
	all.Await(t, 3)
}

func testForeignHeaders(t *testing.T, b *broker) {
	sink := &sinktest.Sink{Name: b.topic(t, amqp.QueueTypeClassic, nil)}
	b.bind(t, sink.Name, "amq.direct", "placed", nil)
	b.send(t, "amq.direct", "placed", amqp.Publishing{
		ContentType: "text/plain", Type: "shadowed", CorrelationId: "c\xff", ReplyTo: "r", ContentEncoding: "gzip",
		AppId: "shop", UserId: user, Expiration: "86400000", Timestamp: time.Unix(60, 0), Priority: 3,
		Headers: amqp.Table{
			"cloudEvents:id": 7, "cloudEvents:subject": nil, "cloudEvents:time": time.Unix(86400, 0), "cloudEvents_type": []byte("order.placed"),
			"decimal": amqp.Decimal{Scale: 2, Value: -705}, "table": amqp.Table{"a": []any{true, 1.5}}, "type": "own",
		},
	})
	sink.Start(t, b.source(t)).Holds(t)
	got := sink.Await(t, 1)[0]
	for want, list := range map[string][]cloudevents.Attribute{
		"datacontenttype=text/plain id=7 time=1970-01-02T00:00:00Z type=order.placed ": got.Attributes,
		`cloudEvents:id=7 cloudEvents:subject= cloudEvents:time=1970-01-02T00:00:00Z cloudEvents_type=order.placed ` +
			`decimal=-7.05 table={"a":[true,1.5]} type=own amqp.type=shadowed ` + "correlation_id=c\xff reply_to=r content_encoding=gzip " +
			`message_id=` + got.ID + ` app_id=shop user_id=app expiration=86400000 timestamp=1970-01-01T00:01:00Z priority=3 routing_key=placed `: got.Headers,
	} {
		var text bytes.Buffer
		for _, a := range list {
			text.WriteString(a.Name + "=" + a.Value + " ")
		}
		if text.String() != want {
			t.Errorf("got  %s\nwant %s", &text, want)
		}
	}
}

// meter counts the bytes that are read from a connection.
type meter struct {
	net.Conn
	read *atomic.Int64
}

func (m meter) Read(p []byte) (int, error) {
	n, err := m.Conn.Read(p)
	m.read.Add(int64(n))
	return n, err
}

// With SingleInstance, the source counts the queue's consumers while the messages are already arriving.
func testLargeMessages(t *testing.T, b *broker) {
	const n, size = 20, 4 << 20
	sink := &sinktest.Sink{Name: b.topic(t, amqp.QueueTypeClassic, amqp.Table{amqp.SingleActiveConsumerArg: true})}
	b.send(t, "", sink.Name, slices.Repeat([]amqp.Publishing{{Body: make([]byte, size)}}, n)...)
	var read atomic.Int64
	in := sink.StartBlocked(t, source(t, b.URL(), rabbitmq.SourceConfig{SingleInstance: true}, amqp.Config{Dial: func(network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(t.Context(), network, addr)
		return meter{conn, &read}, err
	}}))
	in.Until(t, "the first messages", func() bool { return read.Load() >= 32<<20 })
	in.Until(t, "two more reports", func() bool { return in.Reports.Load() >= 3 })
	if got := read.Load(); got > 32<<20+size {
		t.Errorf("the source has read %d bytes, and stored nothing", got)
	}
	in.Unblock()
	sink.Await(t, n)
}

func testPermissions(t *testing.T, b *broker) {
	sink := &sinktest.Sink{Name: "billing"}
	log := new(warnings)
	s := source(t, "amqp://billing:"+password+"@"+b.Address, rabbitmq.SourceConfig{Exchange: "amq.fanout", Logger: log.logger()}, amqp.Config{})
	sink.Start(t, s).Fails(t, "correct them")
	b.control(t, "add_user", "billing", password)
	b.control(t, "set_permissions", "billing", "^billing$", "^billing$", "^billing$")
	sink.Start(t, s).Fails(t, "read access to exchange 'amq.fanout'", "grant the user")
	b.control(t, "set_permissions", "billing", "^billing$", "^billing$", `^(billing|amq\.fanout)$`)
	sink.Start(t, s).Connected(t)
	b.send(t, "amq.fanout", "", numbers(0, 1)...)
	sink.Counts(t, 1)
	await.True(t, "a warning", func() bool { return log.count() > 0 })
	log.are(t, "grant configure and read on the queue billing.outbox-readers")
}
