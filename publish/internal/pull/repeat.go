package pull

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

const (
	// repeatFor is how long a request is repeated after its first failure.
	repeatFor = 10 * time.Second
	// These bound the delay between two tries.
	minDelay = 100 * time.Millisecond
	maxDelay = time.Second
)

type passingError struct{ error }

func (e passingError) Unwrap() error { return e.error }

// Passing marks err as one that the same request may not meet again.
func Passing(err error) error { return passingError{err} }

func isPassing(err error) bool {
	_, ok := errors.AsType[passingError](err)
	return ok
}

// repeat makes a request until it has no passing error, or has had those for too long. It makes only one try if
// the broker has never answered, so that a wrong address or login shows at once.
func (l *loop) repeat(ctx context.Context, request func() error) error {
	err := request()
	end := time.Now().Add(repeatFor)
	for try := 1; isPassing(err) && l.answered.Load() && time.Now().Before(end); try++ {
		if !delay(ctx, try) {
			break
		}
		err = request()
	}
	return err
}

// delay waits after a failed try, and reports whether ctx is still alive.
func delay(ctx context.Context, try int) bool {
	return backoff.Sleep(ctx, backoff.Shared.Delay(try, minDelay, maxDelay))
}
