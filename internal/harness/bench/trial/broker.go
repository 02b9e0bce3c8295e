package trial

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A Broker accepts every message at once. It counts the messages that contenders mark as published.
type Broker struct {
	// OnMark, if set, receives the number of marked messages whenever it grows.
	OnMark func(total int)
	// OnArrival, if set, runs at the first arrival of each message that the broker follows.
	OnArrival func()

	keys [Keys]struct {
		sync.Mutex
		newest int
	}
	began time.Time
	// These times are indexed by a message's number, and are 0 until it is sent or arrives. The
	// key's lock guards arrived.
	sent, arrived []time.Duration

	published, duplicates, overtaken, marked atomic.Int64
	moved                                    chan struct{} // signals that marked has grown
	erred                                    atomic.Pointer[error]
}

// NewBroker returns a broker that follows messages 0 to n-1: when they arrive, how often and in which
// order. With 0 it reads no payloads, and costs next to nothing.
func NewBroker(n int) *Broker {
	return &Broker{began: time.Now(), sent: make([]time.Duration, n), arrived: make([]time.Duration, n), moved: make(chan struct{}, 1)}
}

// Len returns the number of messages that the broker follows.
func (b *Broker) Len() int { return len(b.arrived) }

// Sent starts the clock of message n.
func (b *Broker) Sent(n int) { b.sent[n] = max(1, time.Since(b.began)) }

// Publish accepts a payload of a [Source].
func (b *Broker) Publish(payload []byte) {
	if len(b.arrived) > 0 {
		b.Record(Numbers(payload))
	}
}

// Record accepts message n, of key k.
func (b *Broker) Record(k, n int) {
	if n >= len(b.arrived) {
		return
	}
	key := &b.keys[k]
	key.Lock()
	defer key.Unlock()
	if b.arrived[n] != 0 {
		b.duplicates.Add(1)
		return
	}
	b.arrived[n] = max(1, time.Since(b.began))
	if n < key.newest {
		b.overtaken.Add(1)
	}
	key.newest = max(key.newest, n)
	b.published.Add(1)
	if b.OnArrival != nil {
		b.OnArrival()
	}
}

// Mark reports that a contender has committed n more messages as published.
func (b *Broker) Mark(n int) {
	if n == 0 {
		return
	}
	total := b.marked.Add(int64(n))
	if b.OnMark != nil {
		b.OnMark(int(total))
	}
	select {
	case b.moved <- struct{}{}:
	default: // a signal is already pending
	}
}

// Erred reports an error that a relay has survived. The broker keeps the first.
func (b *Broker) Erred(err error) { b.erred.CompareAndSwap(nil, &err) }

// Done returns how many messages are published and marked.
func (b *Broker) Done() int {
	if len(b.arrived) == 0 {
		return int(b.marked.Load())
	}
	return int(min(b.published.Load(), b.marked.Load()))
}

// Faults returns how many messages arrived again, and how many arrived after a newer one of their key.
func (b *Broker) Faults() (duplicates, overtaken int) {
	return int(b.duplicates.Load()), int(b.overtaken.Load())
}

// Patience is the longest time that a measure waits without progress.
const Patience = 2 * time.Minute

// ErrStalled is the error of a measure that has run out of [Patience].
var ErrStalled = fmt.Errorf("no progress for %v", Patience)

// Await waits until n messages are done. Only one goroutine may wait at a time.
func (b *Broker) Await(ctx context.Context, n int) error {
	quiet := time.NewTimer(Patience)
	defer quiet.Stop()
	for done := b.Done(); done < n; {
		select {
		case <-b.moved:
		case <-quiet.C:
			return fmt.Errorf("%d of %d are missing: %w", n-done, n, ErrStalled)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if now := b.Done(); now > done {
			done = now
			quiet.Reset(Patience)
		}
	}
	return nil
}

// Latency returns the median and the 99th percentile of the milliseconds from [Broker.Sent] to the
// arrival, for the messages from number first on that have arrived.
func (b *Broker) Latency(first int) (median, p99 float64) {
	var ms []float64
	for i := first; i < len(b.sent); i++ {
		if b.arrived[i] != 0 {
			// A relay may publish before the producer receives the reply to its commit.
			ms = append(ms, max(0, b.arrived[i]-b.sent[i]).Seconds()*1e3)
		}
	}
	return Percentile(ms, 50), Percentile(ms, 99)
}

// Clock returns t by the broker's clock, which starts at its creation.
func (b *Broker) Clock(t time.Time) time.Duration { return t.Sub(b.began) }

// Times returns when the first n messages were sent and when they arrived, by [Broker.Clock]. They must
// all have been sent. An arrival of 0 is still to come.
func (b *Broker) Times(n int) (sent, arrived []time.Duration) {
	for i := range b.keys {
		b.keys[i].Lock()
		defer b.keys[i].Unlock()
	}
	return b.sent[:n], slices.Clone(b.arrived[:n])
}

// Span returns the time from the first arrival to the last, once all messages have arrived.
func (b *Broker) Span() time.Duration { return slices.Max(b.arrived) - slices.Min(b.arrived) }
