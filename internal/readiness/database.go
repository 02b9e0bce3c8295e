package readiness

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/engine"
)

const (
	// CheckEvery is the minimum time between database checks.
	CheckEvery = time.Second
	// CheckTimeout limits one check.
	CheckTimeout = 3 * time.Second
)

// Database limits how often probes ask one outbox's database. It is safe for concurrent use.
type Database struct {
	mu   sync.Mutex
	last error
	next time.Time
}

// Check reports what is wrong with the database of o.
func (d *Database) Check(ctx context.Context, o *outbox.Outbox) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Now().Before(d.next) {
		return d.last
	}
	// The result is cached, so a canceled probe must not affect it.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), CheckTimeout)
	defer cancel()
	d.last = CheckNow(ctx, o)
	d.next = time.Now().Add(CheckEvery)
	return d.last
}

// CheckNow is [Database.Check] without its cache and timeout. It ignores the server's own timeouts, since they
// show that the server answers. If they also stop delivery, [Progress] reports that.
func CheckNow(ctx context.Context, o *outbox.Outbox) error {
	switch err := o.Check(ctx); {
	case err == nil, o.Dialect().Classify(err) == dialect.Conflict, batchsize.OverLimit(ctx, engine.Of(o), err):
		return nil
	case errors.Is(err, outbox.ErrNotReady):
		return errors.New("the database lacks something: see `outbox status`")
	default:
		return errors.New("the database does not answer")
	}
}
