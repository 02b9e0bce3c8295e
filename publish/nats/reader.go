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
	sink       receive.Sink
	memory     receive.Memory
	filters    []string
	streamInfo func(context.Context) *jetstream.StreamInfo // see [Source.streamInfo]

	number  uint64 // all deliveries up to this number are stored, whichever instance got them
	seq     uint64 // all messages up to this stream sequence are stored
	checked time.Time
	passed  passed
	trims   trims
}

// newReader returns a reader that has checked the durable's position.
func (s *Source) newReader(ctx context.Context, p *puller, info *jetstream.ConsumerInfo, sink receive.Sink) (*reader, error) {
	r := &reader{
		puller: p, sink: sink, memory: receive.MemoryOf(sink), filters: filters(&info.Config), checked: time.Now(),
		streamInfo: func(ctx context.Context) *jetstream.StreamInfo { return s.streamInfo(ctx, p.SourceConfig) },
	}
	if info.NumAckPending == 0 {
		r.number = info.Delivered.Consumer
	}
	if err := r.findPassed(ctx, info); err != nil {
		return nil, err
	}
	return r, r.checkTrimsAtStart(ctx, info)
}

func (r *reader) filtered() bool { return r.filters[0] != ">" }

// run reads until something fails. See [Source.receive] for the two contexts.
func (r *reader) run(ctx, link context.Context) error {
	var batch []*message
	err := r.readPassed(ctx, link, nil)
	for err == nil {
		if batch, err = r.next(link); err == nil {
			err = r.take(ctx, link, batch)
		}
	}
	r.leave(ctx, batch)
	return err
}

// take stores and acknowledges a batch, which may be empty.
func (r *reader) take(ctx, link context.Context, batch []*message) (err error) {
	follows := len(batch) > 0 && r.advance(batch)
	slices.SortFunc(batch, func(a, b *message) int { return cmp.Compare(a.seq, b.seq) })
	if err := r.readPassed(ctx, link, batch); err != nil {
		return err
	}
	if err := r.checkTrims(link, batch, follows); err != nil || len(batch) == 0 {
		return err
	}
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
		at    = max(r.seq, floor(info))
		end   = max(info.Delivered.Stream, batch[len(batch)-1].seq)
		scan  = scanner{durable: r.durable, filters: filters(&info.Config), reached: end}
		ready pile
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
		if err := r.add(ctx, link, &ready, m); err != nil {
			return err
		}
		at = max(at, m.seq)
	}
	if err := r.store(ctx, link, ready.messages); err != nil {
		return err
	}
	r.number, r.seq = info.Delivered.Consumer, max(r.seq, end)
	return nil
}

// pile collects sorted messages for one call of Store.
type pile struct {
	messages []*message
	size     int
}

// add adds m to the pile. If the pile is full, it stores and empties it first.
func (r *reader) add(ctx, link context.Context, p *pile, m *message) error {
	if len(p.messages) == receive.Batch || p.size >= batchBytes {
		if err := r.store(ctx, link, p.messages); err != nil {
			return err
		}
		*p = pile{}
	}
	p.messages, p.size = append(p.messages, m), p.size+m.Size()
	return nil
}

// store stores sorted messages.
func (r *reader) store(ctx, link context.Context, batch []*message) error {
	if len(batch) == 0 {
		return nil
	}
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
