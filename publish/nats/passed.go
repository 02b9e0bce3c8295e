package nats

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/receive"
)

// passed is a range of stream sequences that the durable will not deliver, although their messages may not be stored.
// In a power failure, a server can lose the end of a stream and keep the durable's position. New messages then
// reuse sequences that the durable has passed.
type passed struct {
	at, end  uint64 // the range is after at, up to end
	floor    uint64 // messages up to here count as acknowledged
	reported bool
	owed     atomic.Bool // the range has messages that are not stored yet
}

// findPassed compares the durable's position with the stream, and with what is stored.
func (r *reader) findPassed(ctx context.Context, info *jetstream.ConsumerInfo) error {
	p, end := &r.passed, info.Delivered.Stream
	if p.floor = floor(info); end == 0 {
		return nil
	}
	// Without a message here, the stream is too short, or it has removed its last messages.
	reached, err := r.get(ctx, end, ">")
	if err != nil {
		return err
	}
	past := r.memory.Past()
	since := past.Recent // older messages may belong to an earlier user of the durable
	// A server forgets the time of the last acknowledgement when it restarts.
	if reached == nil && info.AckFloor.Last == nil && past.Resume.Before(since) {
		since = past.Resume
	}
	var owed bool
	p.at, err = searchBack(beforeStart(info), p.floor, func(seq uint64) (bool, error) {
		m, err := r.scan().after(ctx, seq)
		if m == nil || m.seq > p.floor {
			return false, err
		}
		lacks, err := r.lacks(ctx, m, since)
		owed = owed || lacks
		return !lacks, err
	})
	if p.owed.Store(owed); owed || reached == nil {
		p.end = end
	}
	return err
}

// searchBack returns the first sequence in [low, high) where found is false, or else high.
// Found must be true up to some sequence and false after it. The search begins near high.
func searchBack(low, high uint64, found func(uint64) (bool, error)) (uint64, error) {
	for step := uint64(1); low < high; {
		seq := high - min(step, (high-low+1)/2)
		switch is, err := found(seq); {
		case err != nil:
			return 0, err
		case is:
			low = seq + 1
		default:
			high, step = seq, 2*min(step, high)
		}
	}
	return low, nil
}

// lacks reports whether m is from since on, and not stored.
func (r *reader) lacks(ctx context.Context, m *message, since time.Time) (bool, error) {
	if m.time.Before(since) {
		return false, nil
	}
	d := m.delivery(r.Stream)
	has, err := r.memory.Has(ctx, &d)
	return !has && err == nil, err
}

// readPassed stores the passed messages that the stream has by now. They come before the sorted batch.
func (r *reader) readPassed(ctx, link context.Context, batch []*message) error {
	p, scan := &r.passed, r.scan()
	var ready pile
	for p.at < p.end {
		m, err := scan.after(link, p.at)
		if err != nil {
			return err
		}
		if m == nil || m.seq > p.end {
			if m != nil || len(batch) > 0 && batch[len(batch)-1].seq >= p.end {
				p.at = p.end // the stream has reached the durable
			}
			break
		}
		if err := r.reportPassed(link, m); err != nil {
			return err
		}
		if err := r.add(ctx, link, &ready, m); err != nil {
			return err
		}
		p.at = m.seq
	}
	err := r.store(ctx, link, ready.messages)
	if err == nil {
		p.owed.Store(false)
	}
	return err
}

// reportPassed reports a loss at the first message that counts as acknowledged and is not stored.
func (r *reader) reportPassed(ctx context.Context, m *message) error {
	p := &r.passed
	if p.reported || m.seq > p.floor {
		return nil
	}
	lacks, err := r.lacks(ctx, m, time.Time{})
	if !lacks {
		return err
	}
	p.reported = true
	return r.memory.Lost(ctx, receive.Loss{
		ID: r.lossID("passed", p.floor), Topic: r.Stream,
		Reason: fmt.Sprintf("the %v has passed messages that are not stored. The receiver reads those that the stream has, and cannot see what else is gone. "+
			"Either the server lost the end of the stream in a power failure (use three replicas, or sync_interval: always), "+
			"or the database was restored, or another consumer uses the durable", r.durable),
	})
}
