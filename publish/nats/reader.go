package nats

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/receive"
)

// trustFor is how long a reader assumes that the durable was not replaced.
const trustFor = time.Second

// reader stores a durable's messages without gaps.
//
// It ignores how often a message was delivered, because the server does not count a delivery that found no subscriber.
type reader struct {
	*puller
	sink    receive.Sink
	number  uint64 // all deliveries up to this number are stored, whichever instance got them
	seq     uint64 // all messages up to this stream sequence are stored
	checked time.Time
}

func newReader(p *puller, info *jetstream.ConsumerInfo, sink receive.Sink) *reader {
	r := &reader{puller: p, sink: sink, checked: time.Now()}
	if info.NumAckPending == 0 {
		r.number = info.Delivered.Consumer
	}
	return r
}

// run reads until something fails. See [Source.receive] for the two contexts.
func (r *reader) run(ctx, link context.Context) error {
	for {
		batch, err := r.next(link)
		if err == nil {
			err = r.take(ctx, link, batch)
		}
		if err != nil {
			r.leave(ctx, batch)
			return err
		}
	}
}

// take stores and acknowledges a batch.
func (r *reader) take(ctx, link context.Context, batch []*message) (err error) {
	follows := r.advance(batch)
	slices.SortFunc(batch, func(a, b *message) int { return cmp.Compare(a.seq, b.seq) })
	if !follows {
		err = r.catchUp(ctx, link, batch)
	} else if err = r.pull(); err == nil { // the next batch arrives meanwhile
		err = r.store(ctx, link, batch)
	}
	if err != nil {
		return err
	}
	return r.ack(batch)
}

// advance counts the deliveries, and reports whether none is missing before or among them.
func (r *reader) advance(batch []*message) bool {
	for _, m := range batch {
		if m.number == r.number+1 {
			r.number++
		} else if m.number > r.number || m.seq > r.seq {
			return false
		}
	}
	return true
}

// catchUp stores the sorted batch together with every message that the durable has delivered and that may not be stored.
func (r *reader) catchUp(ctx, link context.Context, batch []*message) error {
	info, err := r.info(link)
	if err != nil {
		return err
	}
	var (
		scan  = scanner{durable: r.durable, filters: filters(&info.Config)}
		at    = max(r.seq, floor(info))
		end   = max(info.Delivered.Stream, batch[len(batch)-1].seq)
		ready []*message
		size  int
	)
	for len(batch) > 0 || at < end {
		var m *message
		if len(batch) == 0 || batch[0].seq > at+1 {
			if m, err = scan.after(link, at); err != nil {
				return err
			}
		}
		if len(batch) > 0 && (m == nil || m.seq >= batch[0].seq) {
			m, batch = batch[0], batch[1:]
		} else if m == nil || m.seq > end {
			break
		}
		if len(ready) == receive.Batch || size >= batchBytes {
			if err := r.store(ctx, link, ready); err != nil {
				return err
			}
			ready, size = nil, 0
		}
		at, ready, size = max(at, m.seq), append(ready, m), size+m.Size()
	}
	if err := r.store(ctx, link, ready); err != nil {
		return err
	}
	r.number, r.seq = info.Delivered.Consumer, max(r.seq, end)
	return nil
}

// store stores sorted messages.
func (r *reader) store(ctx, link context.Context, batch []*message) error {
	deliveries := make([]receive.Delivery, len(batch))
	for i, m := range batch {
		deliveries[i] = m.delivery(r.Stream)
	}
	if err := r.sink.Store(ctx, deliveries); err != nil {
		return err
	}
	if r.seq = max(r.seq, batch[len(batch)-1].seq); time.Since(r.checked) < trustFor {
		return nil
	}
	// Acknowledgements and reads name only a sequence. After a long Store, that could be a message of a new stream.
	_, err := r.info(link)
	r.checked = time.Now()
	return err
}

// scanner reads the messages that match any of its filters from the stream, in order.
type scanner struct {
	*durable
	filters []string
	heads   map[string]*message // each filter's next message; nil at its end
}

// after returns the first message after seq, or nil. seq must not decrease between calls.
func (s *scanner) after(ctx context.Context, seq uint64) (first *message, err error) {
	if s.heads == nil {
		s.heads = make(map[string]*message)
	}
	for _, filter := range s.filters {
		head, asked := s.heads[filter]
		if !asked || head != nil && head.seq <= seq {
			if head, err = s.get(ctx, seq+1, filter); err != nil {
				return nil, err
			}
			s.heads[filter] = head
		}
		if head != nil && (first == nil || head.seq < first.seq) {
			first = head
		}
	}
	return first, nil
}
