package relay

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

// publish runs Publish with a timeout, whose cause is late. It returns one result per message. All messages fail
// if the publisher panics, miscounts its results, or ignores the end of its context.
func (r *Relay) publish(ctx context.Context, timeout time.Duration, late error, messages []Message) []error {
	for i := range messages {
		if r.clock.passed(messages[i].Deadline) { // it has expired while the call waited to begin
			return all(len(messages), passthrough.ErrRecalled)
		}
	}
	id := messages[0].ID
	if err := r.abandoned.refusal(id); err != nil {
		return all(len(messages), err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, late)
	defer cancel()
	done := make(chan []error, 1)
	go func() {
		growStack(0)
		defer func() {
			if p := recover(); p != nil {
				done <- all(len(messages), &PanicError{Value: p, Stack: debug.Stack()})
			}
		}()
		errs := r.publisher.Publish(ctx, messages)
		for i := range errs {
			errs[i] = usable(errs[i])
		}
		done <- errs
	}()
	errs, returned := receive(ctx, done)
	switch {
	case !returned:
		r.abandoned.add(id, 1)
		go func() {
			<-done
			r.abandoned.add(id, -1)
		}()
		return all(len(messages), fmt.Errorf("publisher did not return after its context ended: %w", context.Cause(ctx)))
	case len(errs) != len(messages), ctx.Err() == nil:
		return onePerMessage(errs, len(messages))
	}
	for i, err := range errs {
		// Add the cause, so that a timeout can be told from a lost lease or a stop.
		if err != nil && !IsPermanent(err) && !errors.Is(err, context.Cause(ctx)) {
			errs[i] = fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
	return errs
}

// growStack gives a new goroutine the stack that a driver needs. Growing it later, and in steps, moves every frame each time.
//
//go:noinline
func growStack(i int) byte {
	var frame [12 << 10]byte
	return frame[i]
}

// onePerMessage turns a publisher's results for n messages into exactly n.
func onePerMessage(errs []error, n int) []error {
	switch {
	case errs == nil:
		return make([]error, n)
	case len(errs) != n:
		return all(n, fmt.Errorf("publisher returned %d results for %d messages", len(errs), n))
	default:
		return errs
	}
}

// receive waits for a publisher's result. It gives up once ctx has been done for abandonAfter.
func receive[T any](ctx context.Context, done <-chan T) (result T, ok bool) {
	select {
	case result = <-done:
		return result, true
	case <-ctx.Done():
	}
	select {
	case result = <-done:
		return result, true
	case <-time.After(abandonAfter):
		return result, false
	}
}

// usable replaces an error whose methods panic, such as a typed nil pointer.
func usable(err error) (safe error) {
	if err == nil {
		return nil
	}
	defer func() {
		if p := recover(); p != nil {
			safe = fmt.Errorf("publisher returned an error (%T) that panics: %v", err, p)
		}
	}()
	_ = err.Error()
	_ = IsPermanent(err)
	_ = IsUnavailable(err)
	_ = interrupted(err)
	_ = AskedDelay(err)
	return err
}

// abandonAfter is how long a publisher may take to notice its context's end.
const abandonAfter = time.Second

var (
	errPublishTimeout = errors.New("publish timeout")
	errLeaseLost      = errors.New("lease lost")
	errStopped        = errors.New("relay stopped")
)

func all(n int, err error) []error { return slices.Repeat([]error{err}, n) }

// abandoned counts the calls that the publisher has not returned from. Each costs a goroutine and
// its messages, so there is a limit.
type abandoned struct {
	most int

	mu    sync.Mutex
	calls int
	byID  map[uuid.UUID]int // the calls, counted by the id of their first message
}

// refusal returns an error if too many calls are abandoned to make another. It allows only three
// abandoned calls per message, so that a few messages cannot use up the limit.
func (a *abandoned) refusal(id uuid.UUID) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.calls >= a.most:
		return Unavailable(fmt.Errorf("publisher has not returned from %d calls: make it honor its context, and restart the relay", a.calls))
	case a.byID[id] >= 3:
		return fmt.Errorf("publisher has not returned from earlier calls with this message: %w", errPublishTimeout)
	}
	return nil
}

func (a *abandoned) add(id uuid.UUID, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byID == nil {
		a.byID = make(map[uuid.UUID]int)
	}
	a.calls += n
	a.byID[id] += n
	if a.byID[id] == 0 {
		delete(a.byID, id)
	}
}
