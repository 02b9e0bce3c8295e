// Package numbered runs a source on messages with the bodies 1, 2, 3 and so on, and fails the test at a gap.
// Spaces may follow the number.
package numbered

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/receive"
)

// Consumer is the consumer name of every [Sink].
const Consumer = "billing"

// Body returns the body of message n, padded to size.
func Body(n, size int) []byte {
	body := strconv.AppendInt(nil, int64(n), 10)
	return append(body, bytes.Repeat([]byte(" "), max(size-len(body), 0))...)
}

// Sink is a [receive.Sink] that several instances may share. Each topic has its own numbers if ByTopic is set.
type Sink struct {
	TB      testing.TB
	ByTopic bool
	// Before runs at the start of each Store. Optional.
	Before func(ctx context.Context, batch []receive.Delivery)

	mu   sync.Mutex
	last map[string]int
	seen Seen
}

// Seen is what a [Sink] has seen.
type Seen struct {
	Stored, Repeats int
	Largest         int   // the most bytes in a batch
	Err             error // the last one from Receive
}

// Consumer implements [receive.Sink].
func (*Sink) Consumer() string { return Consumer }

// Waiting implements [receive.Sink].
func (*Sink) Waiting(int64) {}

// Warn implements [receive.Sink].
func (*Sink) Warn(error) {}

// Store implements [receive.Sink].
func (s *Sink) Store(ctx context.Context, batch []receive.Delivery) error {
	if s.Before != nil {
		s.Before(ctx, batch)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = make(map[string]int)
	}
	size := 0
	for _, d := range batch {
		if size += len(d.Body); !s.ByTopic {
			d.Topic = ""
		}
		switch n, err := strconv.Atoi(string(bytes.TrimSpace(d.Body))); {
		case err != nil:
			s.TB.Errorf("got the unexpected message %.40q", d.Body)
		case n <= s.last[d.Topic]:
			s.seen.Repeats++
		default:
			if n != s.last[d.Topic]+1 {
				s.TB.Errorf("got message %d after %d, want no gap", n, s.last[d.Topic])
			}
			s.last[d.Topic] = n
			s.seen.Stored++
		}
	}
	s.seen.Largest = max(s.seen.Largest, size)
	return nil
}

// Seen returns what the sink has seen so far.
func (s *Sink) Seen() Seen {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen
}

// Run calls Receive again and again, until stop is called or the test ends.
func (s *Sink) Run(source receive.Source) (stop func()) {
	ctx, cancel := context.WithCancel(s.TB.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for more := true; more; more = backoff.Sleep(ctx, 50*time.Millisecond) {
			err := source.Receive(ctx, s)
			s.mu.Lock()
			s.seen.Err = err
			s.mu.Unlock()
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	s.TB.Cleanup(stop)
	return stop
}

// Await waits until n messages are stored.
func (s *Sink) Await(n int) {
	s.TB.Helper()
	s.await(fmt.Sprint(n, " messages"), func(seen Seen) bool { return seen.Stored >= n })
	if s.TB.Failed() {
		s.TB.FailNow()
	}
}

// AwaitError waits until Receive fails with this text.
func (s *Sink) AwaitError(text string) {
	s.TB.Helper()
	s.await("an error with "+strconv.Quote(text), func(seen Seen) bool { return seen.Err != nil && strings.Contains(seen.Err.Error(), text) })
}

func (s *Sink) await(what string, done func(Seen) bool) {
	s.TB.Helper()
	await.NoError(s.TB, what, func(context.Context) error {
		if seen := s.Seen(); !done(seen) && !s.TB.Failed() {
			return fmt.Errorf("%+v", seen)
		}
		return nil
	})
}
