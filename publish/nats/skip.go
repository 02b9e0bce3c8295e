package nats

import (
	"context"
	"fmt"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/receive"
)

// skip returns the mark at which the durable goes on.
func (r *reader) skip(ctx context.Context, v view) (mark, error) {
	r.presence.beginAt(r.asked)
	at := mark{seq: v.gone, number: v.AckFloor.Consumer}
	if v.last == 0 && v.NumAckPending == 0 { // an empty stream may not show its bounds
		at.seq = v.Delivered.Stream
	}
	return r.shift(ctx, at, max(at.seq, floor(v.ConsumerInfo)))
}

// obey returns the mark to which an operator's skip leads. The position may be that of an earlier durable.
// A restore can bring a skip back, and it must not pass what the consumer has read since.
func (r *reader) obey(ctx context.Context, v view, p position.Position) (mark, error) {
	older, err := r.search(ctx, func(m *message) bool { return m.time.Before(p.Moved) })
	if err != nil {
		return mark{}, err
	}
	readSince := v.AckFloor.Consumer > 0 && older < v.acked()
	if v.AckFloor.Last != nil { // a server forgets this time when it restarts
		readSince = v.AckFloor.Last.After(p.Moved)
	}
	from, damage := markOf(p)
	var to mark
	switch {
	case !readSince, p.Stale, damage != nil:
		to, err = r.skip(ctx, v)
	case p.Key != r.key():
		to, err = r.skipToStart(ctx, v)
	default:
		to, err = r.skipAgain(ctx, p, from, min(older, v.acked()))
	}
	to.peak = min(from.reached(), v.last)
	return to, err
}

// skipToStart returns the mark at which the operator has let the durable begin.
func (r *reader) skipToStart(ctx context.Context, v view) (mark, error) {
	start, err := r.seqAt(ctx, startTime(v.ConsumerInfo))
	if err != nil {
		return mark{}, err
	}
	r.presence.end()
	return r.shift(ctx, mark{}, max(minus(start, 1), beforeStart(v.ConsumerInfo)))
}

// skipAgain moves a mark to end, the last sequence from before a skip. Nothing tells where the durable
// was at that time, so it reports a possible loss if it passes a message.
func (r *reader) skipAgain(ctx context.Context, p position.Position, from mark, end uint64) (mark, error) {
	r.presence.end()
	next, err := r.after(ctx, from.seq, r.filters, heads{})
	if next == nil || next.seq > end {
		return from, err
	}
	err = r.memory.Lost(ctx, receive.Loss{
		ID: r.lossID("skipped", p.Moved.UnixNano()), Topic: r.Stream, Since: next.time,
		Lasting: true, // only the operator knows what was meant to be skipped
		Reason: fmt.Sprintf("a restore or a failover has brought back a skip of the %v. The receiver skips the sequences %d to %d, which are older than the skip, "+
			"but the last of them may have been waiting then", r.durable, next.seq, end),
	})
	if err != nil {
		return from, err
	}
	return r.shift(ctx, from, end)
}
