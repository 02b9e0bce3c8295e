package pull

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

const (
	checkEvery = 5 * time.Second
	warnEvery  = 10 * time.Minute
	// firstCheckFor is how long the first check is repeated. It may refuse the queue, so the readers wait for it.
	firstCheckFor = time.Second
)

// firstCheck is like check, but tries again after a passing error.
func (l *loop) firstCheck(ctx context.Context) error {
	end := time.Now().Add(firstCheckFor)
	waiting, err := l.queue.Check(ctx)
	for try := 1; isPassing(err) && time.Now().Before(end); try++ {
		if !delay(ctx, try) {
			break
		}
		waiting, err = l.queue.Check(ctx)
	}
	return l.report(ctx, waiting, err)
}

// check checks the queue, and returns an error if it must not be read.
func (l *loop) check(ctx context.Context) error {
	waiting, err := l.queue.Check(ctx)
	return l.report(ctx, waiting, err)
}

// report passes the result of a check to the sink. It returns the check's error, unless that is passing.
func (l *loop) report(ctx context.Context, waiting int64, err error) error {
	switch {
	case err == nil:
		l.answered.Store(true)
		l.count(ctx, waiting)
	case !isPassing(err), ctx.Err() != nil:
		return err
	case l.answered.Load(): // otherwise the readers will show whether the source works
		if time.Since(l.warned) >= warnEvery {
			l.warned = time.Now()
			l.log.WarnContext(ctx, "the source goes on, but cannot see its backlog, settings and losses for now", "error", err)
		}
		l.count(ctx, -1)
	}
	return nil
}

// count passes a count to the sink.
func (l *loop) count(ctx context.Context, waiting int64) {
	if _, uncounted := l.queue.(Uncounted); uncounted {
		l.sink.Waiting(waiting)
		return
	}
	passthrough.ReportCount(ctx, l.sink, waiting)
}
