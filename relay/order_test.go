package relay_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// journal keeps the order of one key. It refuses the payload 000002 once.
type journal struct {
	mu      sync.Mutex
	got     string
	refused bool
	retries int
}

func (*journal) KeepsOrder() bool { return true }

func (j *journal) Publish(_ context.Context, messages []relay.Message) []error {
	j.mu.Lock()
	defer j.mu.Unlock()
	errs := slices.Repeat([]error{errors.New("refused")}, len(messages))
	for i, m := range messages {
		if digit(m) == "2" && !j.refused {
			j.refused = true
			break
		}
		j.got += digit(m)
		j.retries += m.Attempt - 1
		errs[i] = nil
	}
	return errs
}

func digit(m relay.Message) string { return string(m.Payload[5:]) }

// singly returns middleware that passes each message on by itself, unless own has a result for it.
func singly(own func(relay.Message) (bool, error)) relay.Middleware {
	return func(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
		errs := make([]error, len(messages))
		for i, m := range messages {
			done, err := own(m)
			if !done {
				err = errors.Join(next.Publish(ctx, []relay.Message{m})...)
			}
			errs[i] = err
		}
		return errs
	}
}

func TestMiddlewareCannotReorderAKey(t *testing.T) {
	each := singly(func(relay.Message) (bool, error) { return false, nil })
	drops := singly(func(m relay.Message) (bool, error) { return digit(m) == "0", nil })
	fails := singly(func(m relay.Message) (bool, error) { return digit(m) == "0" && m.Attempt == 1, errors.New("invalid") })
	reverses := func(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
		backward := slices.Clone(messages)
		slices.Reverse(backward)
		errs := next.Publish(ctx, backward)
		slices.Reverse(errs)
		return errs
	}
	retries := func(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
		errs := next.Publish(ctx, messages)
		if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
			copy(errs[i:], next.Publish(ctx, messages[i:]))
			if errs[i] != nil {
				t.Errorf("the middleware could not try again: %v", errs[i])
			}
		}
		return errs
	}
	oneResult := func(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
		time.Sleep(time.Millisecond)
		return slices.Repeat([]error{errors.Join(drops(ctx, messages, next)...)}, len(messages))
	}
	for name, tt := range map[string]struct {
		middleware relay.Middleware
		messages   int
		want       string
		retries    int
	}{
		"Each":      {each, 6, "012345", 1},
		"Drops":     {drops, 6, "12345", 1},
		"Fails":     {fails, 6, "012345", 2},
		"Reverses":  {reverses, 6, "012345", 1},
		"Retries":   {retries, 6, "012345", 0},
		"OneResult": {oneResult, 2, "1", 0},
	} {
		t.Run(name, func(t *testing.T) {
			withControls(t, 1, func(t *testing.T, c *controlled) {
				c.fill("payments", tt.messages, 1)
				j := new(journal)
				stop := run(t, c.o, relay.Wrap(j, tt.middleware), relay.Config{})
				time.Sleep(time.Minute)
				stop()
				if j.got != tt.want || j.retries != tt.retries {
					t.Errorf("got %s with %d retries, want %s with %d", j.got, j.retries, tt.want, tt.retries)
				}
			})
		})
	}
}
