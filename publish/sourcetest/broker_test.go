package sourcetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/testing/backuptest"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

const secret = "hunter2"

// broker keeps a log for each topic, and serves it through net/rpc.
type broker struct {
	mu   sync.Mutex
	logs map[string]*log
	down bool
}

type log struct {
	id       string
	messages []receive.Delivery
	acked    int    // the messages before this position are acknowledged
	sent     int    // those before this one were fetched
	owner    string // the holder of the lock
	first    int    // the messages before this position were dropped
	times    []time.Time
	joined   bool   // the consumer has a position
	cutBack  bool   // the newest messages were lost
	user     string // the identity of the last reader
}

// Request is a call to the broker. It acknowledges the messages before Ack, and fetches up to Most.
type Request struct {
	Topic     string
	Ack, Most int
	Log       string // the id of the log that Ack is for
	Unsent    bool   // fetch from the first unsent message instead of the first unacknowledged one
	Owner     string // fetch only with the lock
	Unlock    bool
	Identity  string
	Resume    time.Time // where a consumer without a position begins
	Mend      bool      // mend a wrong position; otherwise it is only reported
}

// Answer has the fetched messages, and the position after them.
type Answer struct {
	Messages                []receive.Delivery
	End, Waiting            int
	Log                     string
	Joined, CutBack, Shared bool
	Dropped, At             int // how many unacknowledged messages were dropped, and where
}

// wrong reports whether the consumer's position must be mended.
func (a *Answer) wrong() bool { return a.Joined || a.CutBack || a.Dropped > 0 }

func (b *broker) Do(r Request, a *Answer) error {
	return b.with(r.Topic, func(l *log) {
		if r.Log == l.id {
			l.acked = max(l.acked, r.Ack)
		}
		if r.Identity != "" {
			if l.check(r, a); a.wrong() && !r.Mend {
				return
			}
		}
		a.Waiting, a.Log = len(l.messages)-l.acked, l.id
		if l.owner = cmp.Or(l.owner, r.Owner); l.owner != r.Owner {
			return
		}
		if r.Unlock {
			l.owner = ""
		}
		from := l.acked
		if r.Unsent {
			from = l.sent
		}
		a.End = min(from+r.Most, len(l.messages))
		a.Messages, l.sent = slices.Clone(l.messages[from:a.End]), max(l.sent, a.End)
	})
}

// check finds what is wrong with the consumer's position. It mends that only on request, because the answer
// may go to an instance that has stopped.
func (l *log) check(r Request, a *Answer) {
	a.Joined, a.CutBack, a.Shared = !l.joined, l.cutBack, l.user != "" && l.user != r.Identity
	if a.At = l.acked; !l.joined {
		from, _ := slices.BinarySearchFunc(l.times, r.Resume, time.Time.Compare)
		a.At = max(l.first, from)
	}
	if a.Dropped, l.user = max(0, l.first-a.At), r.Identity; r.Mend {
		l.acked, l.joined, l.cutBack = a.At+a.Dropped, true, false
	}
}

func (l *log) add(d receive.Delivery) {
	l.messages, l.times = append(l.messages, d), append(l.times, time.Now())
}

func (b *broker) with(topic string, f func(*log)) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.down {
		return errors.New("the broker is down")
	}
	if b.logs[topic] == nil {
		b.logs[topic] = &log{id: uuid.NewString()}
	}
	f(b.logs[topic])
	return nil
}

func (b *broker) send(topic, key string, headers map[string]string, body []byte) error {
	d := receive.Delivery{Topic: topic, Key: key, Body: body}
	for name, value := range headers {
		d.Headers = append(d.Headers, cloudevents.Attribute{Name: name, Value: value})
		if name, ok := strings.CutPrefix(name, "ce-"); ok {
			d.Attributes = append(d.Attributes, cloudevents.Attribute{Name: name, Value: value})
		}
	}
	return b.with(topic, func(l *log) {
		d.ID = fmt.Sprintf("%s/%d", l.id, len(l.messages))
		l.add(d)
	})
}

func (b *broker) Publish(_ context.Context, ms []relay.Message) []error {
	errs := make([]error, len(ms))
	for i := range ms {
		attributes, err := cloudevents.Attributes(cloudevents.DefaultSource, &ms[i])
		errs[i] = cmp.Or(err, b.with(ms[i].Topic, func(l *log) {
			l.add(receive.Delivery{Topic: ms[i].Topic, Attributes: attributes, Body: ms[i].Payload})
		}))
	}
	return errs
}

func (b *broker) setDown(down bool) func(context.Context) error {
	return func(context.Context) error {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.down = down
		return nil
	}
}

// targetWith starts a broker, and returns a target whose source has a flaw.
func targetWith(t *testing.T, f flaw) Target {
	t.Helper()
	b, server := &broker{logs: make(map[string]*log)}, rpc.NewServer()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err = cmp.Or(err, server.RegisterName("Broker", b)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go server.ServeConn(conn)
		}
	}()
	dial := func(_ context.Context, addr, topic string) (receive.Source, error) {
		s := &source{flaw: f, addr: addr, topic: topic, name: uuid.NewString()}
		if f == "ignores its start" {
			return lateSource{source: s}, nil
		}
		return s, nil
	}
	return Target{
		New: func(ctx context.Context, topic string) (receive.Source, error) {
			return dial(ctx, l.Addr().String(), topic)
		},
		Topic:     func(context.Context) (string, error) { return uuid.NewString(), nil },
		Publisher: func(context.Context) (relay.Publisher, error) { return b, nil },
		Prefix:    "ce-", Secret: secret, SharesPosition: true,
		Outbox: backuptest.Outbox, Backup: backuptest.Backup,
		Send: func(_ context.Context, topic string, headers map[string]string, body []byte) error {
			return b.send(topic, "", headers, body)
		},
		SendKeyed: func(_ context.Context, topic, key string, body []byte) error { return b.send(topic, key, nil, body) },
		SendHard: func(_ context.Context, topic string, body []byte) error {
			return b.send(topic, "", map[string]string{"hard": "true"}, body)
		},
		Trim: func(_ context.Context, topic string) error {
			return b.with(topic, func(l *log) { l.first = max(0, len(l.messages)-1) })
		},
		Forget: func(_ context.Context, topic string) error {
			return b.with(topic, func(l *log) { l.joined = false })
		},
		CutBack: func(_ context.Context, topic string, keep int) error {
			return b.with(topic, func(l *log) { l.messages, l.times, l.acked, l.cutBack = l.messages[:keep], l.times[:keep], keep, true })
		},
		Network: &Network{Address: l.Addr().String(), New: dial},
		Kill:    b.setDown(true), Start: b.setDown(false),
		Recreate: func(_ context.Context, topic string) error {
			return b.with(topic, func(l *log) { *l = log{id: uuid.NewString()} })
		},
	}
}
