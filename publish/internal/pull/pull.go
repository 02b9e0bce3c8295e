// Package pull holds the loop of a source whose broker lends messages until a deadline. Such a broker keeps a key's
// order by itself: while it has lent a message, it holds back the later ones of that key.
//
// Each deadline that passes counts as a delivery, and too many of those move a message to the broker's
// dead-letter queue. So the loop takes no more than it is about to store, and keeps that until it is stored.
//
// Returning a message early also counts as a delivery. So if only one instance has lost its database, the keys of
// its few messages wait until it has the database again, or is stopped.
package pull

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/receive"
)

// A Queue is a queue or subscription. Its methods are called concurrently. Each limits its own time,
// and returns errors that are ready for operators. After a [Passing] error, the loop repeats the request.
type Queue interface {
	// Check returns how many messages wait, or -1 if that is unknown. An error ends the loop, unless it is passing.
	Check(ctx context.Context) (waiting int64, err error)
	// Pull waits a while for messages, and returns them in order with a handle for each. It may return none.
	// All tries of one request have the same id.
	Pull(ctx context.Context, id string) (deliveries []receive.Delivery, handles []string, err error)
	// Extend starts the messages' deadline anew.
	Extend(ctx context.Context, handles []string) error
	// Ack removes the messages. A handle that has expired is no error.
	Ack(ctx context.Context, handles []string) error
}

// Uncounted is a [Queue] that can never count its messages. Their age shows whether it has a backlog.
type Uncounted interface {
	// SentAt returns when the broker got a message that Pull has returned.
	SentAt(d receive.Delivery) time.Time
}

// lastAck is how long a source that stops goes on to acknowledge what it has stored.
const lastAck = 2 * time.Second

// Run implements [receive.Source.Receive] with several readers. The broker lends a message for the time deadline.
// After a failure Run takes no more messages, and returns once it has finished with those that it has.
func Run(ctx context.Context, sink receive.Sink, q Queue, readers int, deadline time.Duration, log *slog.Logger) error {
	taking, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	l := &loop{queue: q, sink: sink, deadline: deadline, log: log, stop: stop, began: time.Now(), storing: make([]time.Time, readers)}
	passthrough.ReportByKey(ctx)
	if err := l.firstCheck(ctx); err != nil {
		return err
	}
	var all sync.WaitGroup
	for reader := range readers {
		all.Go(func() { stop(l.read(ctx, taking, reader)) })
	}
	every(taking, checkEvery, func() {
		if err := l.check(taking); err != nil {
			stop(err)
		}
	})
	all.Wait()
	return context.Cause(taking)
}

type loop struct {
	queue    Queue
	sink     receive.Sink
	deadline time.Duration
	log      *slog.Logger
	began    time.Time
	stop     func(error) // ends the taking of messages
	answered atomic.Bool // a check or a pull has succeeded
	warned   time.Time   // when a failed check was last logged

	mu      sync.Mutex
	storing []time.Time // when the oldest message in each reader's hands was sent, or zero
}

// read takes, stores and acknowledges one batch after another, until taking ends or something fails.
func (l *loop) read(ctx, taking context.Context, reader int) error {
	for taking.Err() == nil {
		deliveries, handles, err := l.pull(taking)
		if err != nil {
			return err
		}
		oldest, uncounted := l.oldest(deliveries)
		if len(deliveries) > 0 {
			l.noteStoring(reader, oldest)
			if err := l.store(ctx, deliveries, handles); err != nil {
				return err
			}
			if err := l.ack(ctx, handles); err != nil {
				return err
			}
		}
		if held := l.noteStoring(reader, time.Time{}); !held.IsZero() && held.Before(oldest) {
			oldest = held // an idle reader must not hide that another waits for room
		}
		if uncounted && taking.Err() == nil { // a pull that was cut short shows nothing
			passthrough.ReportCaughtUp(ctx, oldest)
		}
	}
	return nil
}

// noteStoring notes when a reader's oldest message was sent. It returns the earliest such time of all readers, or zero.
func (l *loop) noteStoring(reader int, sent time.Time) (earliest time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.storing[reader] = sent
	for _, t := range l.storing {
		if earliest.IsZero() || !t.IsZero() && t.Before(earliest) {
			earliest = t
		}
	}
	return earliest
}

func (l *loop) pull(ctx context.Context) (deliveries []receive.Delivery, handles []string, err error) {
	id := rand.Text()
	err = l.repeat(ctx, func() (err error) {
		deliveries, handles, err = l.queue.Pull(ctx, id)
		return err
	})
	if err == nil {
		l.answered.Store(true)
	}
	return deliveries, handles, err
}

// store stores a batch, and extends its deadline for as long as that takes.
func (l *loop) store(ctx context.Context, deliveries []receive.Delivery, handles []string) error {
	storing, stored := context.WithCancel(ctx)
	var extender sync.WaitGroup
	defer extender.Wait()
	defer stored()
	extender.Go(func() {
		// After a failure the next try may still be in time.
		every(storing, l.deadline/4, func() {
			if err := l.extend(storing, handles); storing.Err() == nil && err != nil {
				l.stop(err)
			}
		})
	})
	if oldest, ok := l.oldest(deliveries); ok && !oldest.Before(l.began) {
		ctx = passthrough.WithRecent(ctx)
	}
	if insister, ok := l.sink.(receive.Insister); ok {
		return insister.Insist(ctx, deliveries)
	}
	return l.sink.Store(passthrough.WithInsist(ctx), deliveries) // the sink may wrap a receiver's
}

// oldest returns when the oldest of the deliveries was sent, or now if there is none. Only an [Uncounted] queue shows that.
func (l *loop) oldest(deliveries []receive.Delivery) (oldest time.Time, ok bool) {
	q, ok := l.queue.(Uncounted)
	if !ok {
		return time.Time{}, false
	}
	oldest = time.Now()
	for _, d := range deliveries {
		if sent := q.SentAt(d); sent.Before(oldest) {
			oldest = sent
		}
	}
	return oldest, true
}

func (l *loop) extend(ctx context.Context, handles []string) error {
	return l.repeat(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, l.deadline/2)
		defer cancel()
		return l.queue.Extend(ctx, handles)
	})
}

// ack outlasts ctx a little. Otherwise each stop would hold up the batch's keys until its deadline.
func (l *loop) ack(ctx context.Context, handles []string) error {
	acking, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(lastAck, cancel) })()
	return l.repeat(acking, func() error { return l.queue.Ack(acking, handles) })
}

// every calls f at an interval, until ctx ends.
func every(ctx context.Context, interval time.Duration, f func()) {
	for tick := time.Tick(interval); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			f()
		}
	}
}
