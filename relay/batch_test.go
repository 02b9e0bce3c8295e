package relay_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/relay"
)

// steadyHandler is a handler whose calls take about the same time.
type steadyHandler struct {
	rules   handling.Rules
	took    time.Duration
	fault   func(context.Context) error // runs for each batch
	handled atomic.Int64
}

// Outbox makes it look like a consumer.
func (*steadyHandler) Outbox() *outbox.Outbox { return nil }

func (h *steadyHandler) Classify(_, messageType string) relay.Class {
	return relay.Class{Name: messageType, CountsTimeouts: true, Rules: &h.rules}
}

func (h *steadyHandler) Publish(ctx context.Context, messages []relay.Message) []error {
	if len(messages) > 1 && h.fault != nil {
		if err := h.fault(ctx); err != nil {
			return slices.Repeat([]error{err}, len(messages))
		}
	}
	time.Sleep(h.took + time.Duration(messages[0].Seq%10)*h.took/20)
	h.handled.Add(int64(len(messages)))
	return nil
}

// overKeys returns n messages whose keys take turns.
func overKeys(n, keys int) []outbox.Message {
	messages := make([]outbox.Message, n)
	for i := range messages {
		messages[i].Key = fmt.Sprint(i % keys)
	}
	return messages
}

// unnamed is a handler whose class has no name, so that no scout looks for other types.
type unnamed struct{ *steadyHandler }

func (h unnamed) Classify(topic, _ string) relay.Class { return h.steadyHandler.Classify(topic, "") }

func TestHandlersBacklogIsReadOnce(t *testing.T) {
	level.Long(t, "counts the cost of a large load")
	const n = 16000
	for batch, took := range map[int]time.Duration{1: 5 * time.Millisecond, 32: 80 * time.Millisecond} {
		listed(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.enqueue(t, o, overKeys(n, 1000)...)
			var queries atomic.Int64
			m.Around = func(_ context.Context, op string, _ int, do func() error) error {
				if op == "ready" || op == "round" || strings.HasPrefix(op, "settle") {
					queries.Add(1)
				}
				time.Sleep(5 * time.Millisecond)
				return do()
			}
			drain(t, o, unnamed{&steadyHandler{rules: handling.Rules{Batch: batch}, took: took}}, sixteen)
			if m.RowsRead > n+n/4 || queries.Load() > n/50 {
				t.Errorf("batches of %d: %d messages took %d rows, and %d reads and settles", batch, n, m.RowsRead, queries.Load())
			}
		})
	}
}

func TestOnlyHandlersBacklogStaysReady(t *testing.T) {
	level.Large(t)
	for _, rules := range []handling.Rules{{Batch: 10}, {Calls: 1}} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.enqueue(t, o, overKeys(3000, 3000)...)
			h := &steadyHandler{rules: rules, took: 2 * time.Second}
			stop := run(t, o, h, sixteen)
			time.Sleep(10 * time.Second)
			stop()
			if len(m.ParkedRows) > 0 || h.handled.Load() == 0 {
				t.Errorf("%+v: %d messages are handled and %d parked, want none parked", rules, h.handled.Load(), len(m.ParkedRows))
			}
		})
	}
}

// While all batches fail, a batch handler keeps up with a single one. Once they work, it is faster again.
func TestFailingBatchesFallBackAndRecover(t *testing.T) {
	level.Long(t, "measures the pace of thousands of messages")
	for name, fault := range map[string]func(context.Context) error{
		"deadlock": func(context.Context) error {
			time.Sleep(time.Second)
			return &handling.SplitError{Conflict: true}
		},
		"timeout": func(ctx context.Context) error { return hang(ctx, relay.Message{}) },
	} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			calls, n := level.Size(4, 2), level.Size(12000, 4000) // more than single messages could do in three minutes
			m.enqueue(t, o, overKeys(n, n)...)
			cured := time.Now().Add(time.Minute)
			h := &steadyHandler{rules: handling.Rules{Batch: 10, Calls: calls, Timeout: 1500 * time.Millisecond}, took: 100 * time.Millisecond}
			h.fault = func(ctx context.Context) error {
				if time.Now().Before(cured) {
					return fault(ctx)
				}
				return nil
			}
			defer run(t, o, h, sixteen)()
			time.Sleep(time.Minute)
			if got := h.handled.Load(); got < int64(400*calls) {
				t.Errorf("%s: %d messages are handled in a minute, where a single handler takes %d", name, got, 487*calls)
			}
			time.Sleep(2 * time.Minute)
			if got := h.handled.Load(); got != int64(n) {
				t.Errorf("%s: %d of %d messages are handled two minutes after the fault", name, got, n)
			}
		})
	}
}

func TestRoutedHandlersBacklogDelaysNoBroker(t *testing.T) {
	level.Large(t)
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, overKeys(3000, 3000)...)
		m.enqueue(t, o, keyed("invoices", 5)...)
		var published atomic.Int64
		b := relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
			published.Add(int64(len(messages)))
			return nil
		})
		routed, err := router.New(
			router.Route{Pattern: "orders", Publisher: &steadyHandler{rules: handling.Rules{}, took: 2 * time.Second}},
			router.Route{Pattern: "invoices", Publisher: b},
		)
		if err != nil {
			t.Fatal(err)
		}
		defer run(t, o, routed, sixteen)()
		time.Sleep(30 * time.Second)
		if n := published.Load(); n != 5 {
			t.Errorf("%d of 5 messages are published", n)
		}
	})
}

func TestSharedTransactionStopsInTime(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		messages := overKeys(2, 2)
		deadline := time.Now().Add(500 * time.Millisecond)
		messages[1].Deadline = deadline
		c.enqueue(t, c.o, messages...)
		var answers []bool
		h := &steadyHandler{rules: handling.Rules{Batch: 2}, fault: func(ctx context.Context) error {
			mayGoOn := handling.CallOf(ctx).MayGoOn
			for range 3 {
				answers = append(answers, mayGoOn(deadline), mayGoOn(time.Time{}))
				time.Sleep(600 * time.Millisecond)
			}
			return nil
		}}
		drain(t, c.o, h, sixteen)
		if want := []bool{true, true, false, true, false, false}; !slices.Equal(answers, want) {
			t.Errorf("with and without a deadline, every 600 ms: got %v, want %v", answers, want)
		}
	})
}
