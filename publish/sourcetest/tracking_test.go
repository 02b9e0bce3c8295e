package sourcetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

// wrapsItsSink is no mistake. A user's source may wrap one of this module, and its sink too.
const wrapsItsSink = "wraps its sink"

// trackingTargetWith is like targetWith, but its source keeps a position.
func trackingTargetWith(t *testing.T, f flaw) Target {
	t.Helper()
	target := targetWith(t, "")
	publisher, _ := target.Publisher(t.Context())
	target.Network = nil
	target.New = func(_ context.Context, topic string) (receive.Source, error) {
		return trackingSource{flaw: f, broker: publisher.(*broker), topic: topic}, nil
	}
	return target
}

// trackingSource reads from the position in the consumer's database.
type trackingSource struct {
	flaw   flaw
	broker *broker
	topic  string
}

func (s trackingSource) String() string { return s.topic }

func (s trackingSource) Receive(ctx context.Context, sink receive.Sink) error {
	r := &reading{trackingSource: s, sink: sink, memory: receive.MemoryOf(sink), tracker: track.New(ctx, sink)}
	if s.flaw == wrapsItsSink {
		r.tracker = track.New(ctx, struct{ receive.Sink }{sink})
	}
	for backoff.Sleep(ctx, 20*time.Millisecond) {
		err := r.step(ctx)
		if errors.Is(err, position.ErrElsewhere) && s.flaw != "fails when refused" {
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A reading is one call of Receive.
type reading struct {
	trackingSource
	sink    receive.Sink
	memory  receive.Memory
	tracker *track.Tracker
	log     log // as of the last step
	rewinds int
}

// step stores and acknowledges one batch.
func (r *reading) step(ctx context.Context) error {
	if err := r.broker.with(r.topic, func(l *log) { r.log = *l }); err != nil {
		return err
	}
	snapshot, err := r.tracker.Read(ctx)
	if err != nil {
		return err
	}
	key := position.Key{Broker: "test", Topic: r.topic, Incarnation: r.log.id}
	p, ok := snapshot.Positions[key]
	if !ok {
		return r.create(ctx, key)
	}
	if err := r.findStranger(ctx, snapshot.Owners); err != nil {
		return err
	}
	from := r.begin(p)
	if from < r.log.first {
		if err := r.lose(ctx, fmt.Sprint("dropped at ", from)); err != nil {
			return err
		}
		from = r.log.first
	}
	end := len(r.log.messages)
	if from > end {
		return nil // another instance has seen newer messages
	}
	r.sink.Waiting(int64(end - from))
	end = min(end, from+receive.Batch)
	idle := from == end && !p.Skip && !p.Stale
	if idle && r.flaw != "writes while idle" {
		return nil
	}
	err = r.tracker.Store(ctx, slices.Clone(r.log.messages[from:end]), position.Move{Key: key, From: p.Offset, To: strconv.Itoa(end)})
	if err != nil {
		return err
	}
	return r.broker.with(r.topic, func(l *log) {
		l.acked = max(l.acked, end)
		l.user = r.name()
	})
}

// begin returns where the next batch begins.
func (r *reading) begin(p position.Position) int {
	at, _ := strconv.Atoi(p.Offset)
	if at >= r.log.acked {
		return at
	}
	r.rewinds++
	skips := p.Skip && r.log.times[r.log.acked-1].Before(p.Moved)
	followsGroup := skips || p.Stale
	switch r.flaw {
	case "trusts its group":
		followsGroup = true
	case "needs traffic":
		followsGroup = r.log.acked == len(r.log.messages)
	case "rewinds once":
		followsGroup = r.rewinds > 1
	case "ignores marks":
		followsGroup = false
	}
	if followsGroup {
		return r.log.acked
	}
	return at
}

func (r *reading) create(ctx context.Context, key position.Key) error {
	to := strconv.Itoa(max(r.log.first, r.log.acked))
	first, known := r.tracker.First(key)
	switch {
	case r.flaw == "adopts any group":
	case known:
		to = first.Offset
	case r.log.acked > 0:
		to = strconv.Itoa(r.log.first)
	}
	return r.tracker.Move(ctx, position.Move{Key: key, To: to, Asked: time.Now()})
}

// name returns what the source tells the broker about itself.
func (r *reading) name() string {
	if r.flaw == "trusts the identity" {
		return r.memory.Past().Identity
	}
	return r.tracker.Owner()
}

func (r *reading) findStranger(ctx context.Context, owners []string) error {
	if r.flaw == "knows only itself" {
		owners = nil
	}
	known := r.log.user == "" || r.log.user == r.name() || slices.Contains(owners, r.log.user)
	suspects := r.flaw == "suspects every lead" && r.rewinds > 0
	if known && !suspects {
		return nil
	}
	return r.lose(ctx, "a stranger")
}

func (r *reading) lose(ctx context.Context, reason string) error {
	if r.flaw == "must catch up first" && r.memory.Past().CaughtUp.IsZero() {
		return nil
	}
	return r.memory.Lost(ctx, receive.Loss{ID: reason, Topic: r.topic, Reason: reason})
}
