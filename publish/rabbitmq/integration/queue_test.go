package integration_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
)

const single, deliveryLimit = amqp.SingleActiveConsumerArg, "x-delivery-limit"

// warnings collects a source's log.
type warnings struct {
	mu    sync.Mutex
	lines []string
}

func (w *warnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines = append(w.lines, string(line))
	return len(line), nil
}

func (w *warnings) logger() *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

func (w *warnings) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.lines)
}

func (w *warnings) source(tb testing.TB, url string, singleInstance bool) *rabbitmq.Source {
	tb.Helper()
	return source(tb, url, rabbitmq.SourceConfig{SingleInstance: singleInstance, Logger: w.logger()}, amqp.Config{})
}

// are checks that there is one warning for each phrase.
func (w *warnings) are(tb testing.TB, phrases ...string) {
	tb.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	ok := len(w.lines) == len(phrases)
	for i, phrase := range phrases {
		ok = ok && strings.Contains(w.lines[i], phrase)
	}
	if !ok {
		tb.Errorf("the warnings are %q, want one for each of %q", w.lines, phrases)
	}
}

// isRead checks that a source reads a queue, with these warnings.
func (b *broker) isRead(tb testing.TB, queue string, singleInstance bool, phrases ...string) {
	tb.Helper()
	log, sink := new(warnings), &sinktest.Sink{Name: queue}
	b.send(tb, "", queue, numbers(0, 1)...)
	sink.Start(tb, log.source(tb, b.URL(), singleInstance)).Holds(tb)
	log.are(tb, phrases...)
}

// isRefused checks that a source refuses a queue for a flaw, and that the remedy works.
func (b *broker) isRefused(tb testing.TB, queue, flaw string, more ...string) {
	tb.Helper()
	(&sinktest.Sink{Name: queue}).Start(tb, b.source(tb)).Fails(tb, queue, flaw, "single_instance=true")
	b.isRead(tb, queue, true, append([]string{flaw}, more...)...)
}

func testExistingQueues(t *testing.T, b *broker) {
	const quorum, classic = amqp.QueueTypeQuorum, amqp.QueueTypeClassic
	read := func(kind string, args amqp.Table, warnings ...string) {
		t.Helper()
		b.isRead(t, b.topic(t, kind, args), false, warnings...)
	}
	read(quorum, amqp.Table{single: true, deliveryLimit: -1})
	read(quorum, amqp.Table{
		single: true, deliveryLimit: int8(-1), "x-max-length": 100, "x-overflow": "reject-publish", "x-message-ttl": int64(1e9),
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "42", "x-quorum-initial-group-size": int16(1),
	}, "x-message-ttl")
	read(classic, amqp.Table{single: false, "x-dead-letter-exchange": "it's", "x-dead-letter-routing-key": "größe"})
	read(quorum, amqp.Table{single: true}, "no x-delivery-limit")
	read(classic, amqp.Table{"x-max-length": 100}, "length limit")
	read(classic, amqp.Table{"x-max-length-bytes": 100, "x-overflow": "drop-head"}, "length limit")

	b.isRefused(t, b.topic(t, quorum, nil), single, "no x-delivery-limit")
	b.isRefused(t, b.topic(t, quorum, amqp.Table{single: false, deliveryLimit: -1}), single)
	b.isRefused(t, b.topic(t, quorum, amqp.Table{single: true, deliveryLimit: 100}), deliveryLimit)
	b.isRefused(t, b.topic(t, classic, amqp.Table{"x-max-priority": 3}), "x-max-priority")
	stream := &sinktest.Sink{Name: b.topic(t, "stream", nil)}
	for _, singleInstance := range []bool{false, true} {
		stream.Start(t, new(warnings).source(t, b.URL(), singleInstance)).Fails(t, stream.Name, "its type is stream")
	}

	delayed := b.topic(t, quorum, amqp.Table{single: true, deliveryLimit: -1, "x-delayed-retry-type": "all", "x-delayed-retry-min": 1000})
	if ignored := b.declare(delayed, quorum, amqp.Table{single: true, deliveryLimit: -1}) == nil; ignored { // before RabbitMQ 4.3
		b.isRead(t, delayed, false)
	} else {
		b.isRefused(t, delayed, "x-delayed-retry-type")
	}
}

// These queues would be deleted while the database is down.
func testQueuesThatGo(t *testing.T, b *broker) {
	b.isRefused(t, b.topic(t, amqp.QueueTypeQuorum, amqp.Table{single: true, deliveryLimit: -1, "x-expires": 86_400_000}), "x-expires")
	b.isRefused(t, b.topic(t, amqp.QueueTypeClassic, amqp.Table{"x-expires": 86_400_000}), "x-expires")
	long := longName()
	must(t, b.declare(long, amqp.QueueTypeClassic, amqp.Table{"x-expires": 86_400_000}))
	b.isRefused(t, long, "x-expires", "cannot check")
	q, err := b.open(t).QueueDeclare(uuid.NewString(), true, true, false, false, nil)
	must(t, err)
	b.isRefused(t, q.Name, "auto-delete")
}

// longName returns a queue name that leaves no room for a value in the server's refusals.
func longName() string { return uuid.NewString() + strings.Repeat("n", 210) }

// The source cannot see all settings of these safe queues. It reads them, one instance at a time.
func testUncheckedQueues(t *testing.T, b *broker) {
	b.control(t, "add_user", "reader", password)
	b.control(t, "set_permissions", "reader", "outbox-readers$", "^$", ".*")
	reader := "amqp://reader:" + password + "@" + b.Address
	(&sinktest.Sink{Name: "missing"}).Start(t, new(warnings).source(t, reader, false)).Fails(t, "configure access", "grant the user")
	unchecked := []string{"cannot check"}
	for name, c := range map[string]struct {
		url, queue, kind string
		args             amqp.Table
		warnings         []string
	}{
		"quorum":            {reader, uuid.NewString(), amqp.QueueTypeQuorum, amqp.Table{single: true, deliveryLimit: -1}, unchecked},
		"classic":           {reader, uuid.NewString(), amqp.QueueTypeClassic, nil, unchecked},
		"single":            {reader, uuid.NewString(), amqp.QueueTypeClassic, amqp.Table{single: true}, unchecked},
		"long quorum":       {b.URL(), longName(), amqp.QueueTypeQuorum, amqp.Table{single: true, deliveryLimit: -1}, unchecked},
		"long single":       {b.URL(), longName(), amqp.QueueTypeClassic, amqp.Table{single: true, "x-dead-letter-exchange": "dead"}, unchecked},
		"long, but guessed": {b.URL(), longName(), amqp.QueueTypeClassic, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			must(t, b.declare(c.queue, c.kind, c.args))
			log, sink := new(warnings), &sinktest.Sink{Name: c.queue}
			s := log.source(t, c.url, false)
			b.send(t, "", c.queue, numbers(0, 700)...)
			first := sink.StartBlocked(t, s)
			first.Holds(t)
			second := sink.Start(t, s)
			standsBy(t, second)
			first.Stop()
			sink.Counts(t, 700)
			log.are(t, c.warnings...)
		})
	}
}

// standsBy checks that an instance gets no messages.
func standsBy(tb testing.TB, in *sinktest.Instance) {
	tb.Helper()
	in.Until(tb, "two reports", func() bool { return in.Reports.Load() >= 2 })
	if n := in.Offered.Load(); n > 0 {
		tb.Fatalf("an instance on standby got %d messages", n)
	}
}

// A queue would give the source the messages behind those that its old consumer holds.
func testSingleInstance(t *testing.T, b *broker) {
	sink := &sinktest.Sink{Name: b.topic(t, amqp.QueueTypeQuorum, amqp.Table{deliveryLimit: 100})}
	b.send(t, "", sink.Name, numbers(0, 20)...)
	old := b.open(t)
	must(t, old.Qos(5, 0, false))
	held, err := old.Consume(sink.Name, "", false, false, false, false, nil)
	must(t, err)
	<-held
	standsBy(t, sink.Start(t, new(warnings).source(t, b.URL(), true)))
	must(t, old.Close())
	sink.Counts(t, 20)
}

func testCreatedQueue(t *testing.T, b *broker) {
	queue := uuid.NewString()
	must(t, suite.Publish(t, connect(t, b.URL(), rabbitmq.Config{CreateQueues: true}), suite.Message(queue, "a"))[0])
	log, sink := new(warnings), &sinktest.Sink{Name: queue}
	sink.Start(t, log.source(t, b.URL(), false)).Holds(t)
	log.are(t)
}
