package readiness

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// Login records whether a publisher has ever logged in at its broker. It is safe for concurrent use.
type Login struct{ worked atomic.Bool }

// Confirm records that the login has worked, or that there is none to wait for.
func (l *Login) Confirm() { l.worked.Store(true) }

// Err returns an error until the login is confirmed.
func (l *Login) Err() error {
	if l.worked.Load() {
		return nil
	}
	return errors.New("the relay has not logged in at its broker yet: check the address, the login and the broker's settings; the log has the error")
}

// Retry calls probe with growing delays, until the login is confirmed or ctx ends. The tries count from 1.
func (l *Login) Retry(ctx context.Context, probe func(try int)) {
	for try := 1; ; try++ {
		if !backoff.Sleep(ctx, backoff.Ceiling(try, time.Second, 10*time.Second)) || l.worked.Load() {
			return
		}
		probe(try)
	}
}
