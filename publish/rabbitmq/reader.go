package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/receive"
)

// lookEvery is the time between two counts of the queue.
const lookEvery = 5 * time.Second

var errCanceled = errors.New("the server canceled the consumer, because the queue was deleted or its node is down")

// reader reads a queue over one connection.
//
// It gives messages back only by closing the connection. The server then returns all of them and activates the
// next consumer in one step. Canceling the consumer would activate the next while this one still holds messages.
type reader struct {
	SourceConfig
	sink  receive.Sink
	conn  *connection
	valve *valve
	held  atomic.Int64 // counts the messages that have arrived and are not stored

	connect    func(context.Context, *valve) (*connection, error)
	warned     *sync.Map     // the source's warnings so far
	flagsTaken *atomic.Int64 // the source's
	standsBy   atomic.Bool   // is set while the reader waits to become a consumer
}

// run stores messages until ctx ends or anything fails, and closes the connection.
func (r *reader) run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	alive, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	tasks.Go(func() {
		<-alive.Done()
		r.valve.close()
		r.conn.close() // this also ends requests that hang
	})
	queue, err := r.prepare(alive)
	if err != nil {
		return err
	}
	tasks.Go(func() { stop(r.watchReaders(alive)) })
	ch, incoming, err := r.consume(alive, queue)
	if err != nil {
		return cmp.Or(context.Cause(alive), err)
	}
	tasks.Go(func() { stop(r.watch(alive)) })
	closes, arrived := ch.NotifyClose(make(chan *amqp.Error, 1)), make(chan amqp.Delivery, prefetch)
	tasks.Go(func() {
		defer close(arrived)
		for d := range incoming {
			r.held.Add(1)
			select {
			case arrived <- d:
			case <-alive.Done():
				return // passing on a later message would leave a gap
			}
		}
		stop(whyEnded(ch, closes))
	})
	// Store outlasts the connection. So an instance whose backlog is full takes no more deliveries.
	for first := range arrived {
		if alive.Err() != nil {
			break
		}
		if err := r.store(ctx, first, arrived); err != nil {
			return err
		}
	}
	return context.Cause(alive)
}

// whyEnded returns the reason why a channel's deliveries have ended.
func whyEnded(ch *amqp.Channel, closes <-chan *amqp.Error) error {
	if !ch.IsClosed() {
		return errCanceled
	}
	return fmt.Errorf("%w: %w", errLost, cmp.Or(<-closes, amqp.ErrClosed))
}

// store stores the first message and those that wait behind it, and acknowledges them.
func (r *reader) store(ctx context.Context, first amqp.Delivery, more <-chan amqp.Delivery) error {
	batch := make([]receive.Delivery, 1+min(len(more), receive.Batch-1))
	last, size := first, 0
	for i := range batch {
		if i > 0 {
			last = <-more
		}
		batch[i] = delivery(&last, r.Queue)
		size += len(last.Body)
	}
	if err := r.sink.Store(ctx, batch); err != nil {
		return err
	}
	r.held.Add(-int64(len(batch)))
	r.valve.release(size)
	if err := last.Ack(true); err != nil && !errors.Is(err, amqp.ErrClosed) { // whyEnded explains a closed channel
		return fmt.Errorf("%w: %w", errLost, err)
	}
	return nil
}

// watch reports the length of the queue until ctx ends or the server fails.
func (r *reader) watch(ctx context.Context) error {
	var warning sync.Once
	for {
		answered := make(chan error, 1)
		go func() {
			q, err := r.conn.inspect(r.Queue)
			switch {
			case r.isOnlyRefused(err):
				warning.Do(func() {
					r.Logger.WarnContext(ctx, "the source cannot count the queue, and goes on reading it", "queue", r.Queue, "error", err)
				})
				passthrough.ReportCount(ctx, r.sink, -1)
				err = nil
			case err != nil:
			case q.Consumers == 0: // the server gives zeros if a quorum queue is slow to answer
				passthrough.ReportCount(ctx, r.sink, -1)
			default:
				r.sink.Waiting(int64(q.Messages) + r.held.Load())
			}
			answered <- err
		}()
		if err := r.await(ctx, answered); err != nil {
			return err
		}
		if !backoff.Sleep(ctx, lookEvery) {
			return nil
		}
	}
}

// isOnlyRefused reports whether a request has failed although the connection and the queue are still there.
func (r *reader) isOnlyRefused(err error) bool {
	return err != nil && !isCode(err, amqp.NotFound) && !r.conn.amqp.IsClosed()
}

// await waits for the server's answer. That may be stuck behind messages that do not fit in memory.
func (r *reader) await(ctx context.Context, answered <-chan error) error {
	for {
		select {
		case err := <-answered:
			return err
		case <-time.After(lookEvery):
			if r.valve.shut() {
				passthrough.ReportCount(ctx, r.sink, -1)
			}
		}
	}
}
