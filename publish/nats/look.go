package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// A view is what the server has said about the durable, and then about the stream.
type view struct {
	*jetstream.ConsumerInfo
	bounds
}

// acked returns the sequence up to which the durable has passed the stream's messages for good.
func (v view) acked() uint64 { return min(floor(v.ConsumerInfo), v.last) }

// look reads the position, and stores what the durable has passed since. With a sorted batch, it
// stores that and everything else that the durable has delivered. It waits while the position is undecided.
func (r *reader) look(ctx, link context.Context, batch []*message) error {
	for {
		v, err := r.locate(link)
		if err == nil && r.undecided.Load() != nil {
			backoff.Sleep(link, pullFor)
			continue
		}
		if err == nil {
			err = r.adoptFilter(ctx, link, v)
			if errors.Is(err, position.ErrElsewhere) && len(batch) == 0 { // leave it to the instance that reads
				r.astray, r.looked = true, time.Now()
				return nil
			}
		}
		if err == nil {
			err = r.catchUp(ctx, link, v, batch)
		}
		if errors.Is(err, position.ErrElsewhere) {
			continue
		}
		if err != nil {
			return err
		}
		if r.at.seq >= v.Delivered.Stream {
			r.number = v.Delivered.Consumer
		}
		beyondTheEnd := max(r.at.seq, floor(v.ConsumerInfo)) > v.last
		r.astray = beyondTheEnd || r.at.seq < max(beforeStart(v.ConsumerInfo), r.at.direct)
		r.looked = time.Now()
		return nil
	}
}

// locate reads the position, and creates or corrects it if necessary. It asks the server
// first, so the position covers whatever the consumer's own instances have acknowledged in the view.
func (r *reader) locate(ctx context.Context) (v view, err error) {
	r.asked = time.Now()
	v.ConsumerInfo, err = r.info(ctx)
	if err != nil {
		return v, err
	}
	v.bounds, err = r.bounds(ctx)
	if err != nil {
		return v, err
	}
	r.filters = filters(&v.Config)
	all, err := r.tracker.Read(ctx)
	if err != nil {
		return v, err
	}
	p, exists := all.Positions[r.key()]
	r.ledger = r.readLedger(all)
	if exists {
		if err := r.takeOver(ctx, v, all, nil); err != nil {
			return v, err
		}
	}
	if !r.hasSubjects() {
		// Record the filter before an operator follows the error's advice.
		if at, damage := markOf(p); damage == nil && !p.Skip {
			err = r.record(ctx, v, at, byReading)
		}
		return v, cmp.Or(err, r.wrongFilter())
	}
	if r.needsDecision(v, p) {
		return v, r.wait(ctx, v, p)
	}
	r.undecided.Store(nil)
	var at mark
	if exists {
		at, err = r.correct(ctx, v, p)
	} else {
		at, err = r.enter(ctx, v, all)
	}
	if err == nil {
		err = r.record(ctx, v, at, byReading)
	}
	if err != nil {
		return v, err
	}
	// A pinned durable serves one instance. If that is one of ours, the leads came from failovers that this one has missed.
	servesSibling := at.pulled != r.at.pulled && v.Config.PriorityPolicy == jetstream.PriorityPolicyPinned
	if servesSibling {
		r.leads.Reset()
	}
	othersRead := at.seq > r.at.seq && r.joined
	switch {
	case at.seq < r.at.seq:
		r.number = 0
		r.leads.Reset()
	case v.Paused:
		r.presence.end()
	case othersRead:
		r.presence.beginAt(r.asked)
	}
	r.at = at
	r.owed.Store(minus(v.acked(), max(at.seq, v.gone)) + r.owedByGain(v))
	if at.stamp == 0 && at.reached() < v.gone && r.gapMayBeLoss() {
		r.owed.Add(1) // the consumer must not count as caught up, because that would date the loss
	}
	return v, nil
}

// correct returns the mark of a position. It first moves a position that no longer tells what is stored.
func (r *reader) correct(ctx context.Context, v view, p position.Position) (mark, error) {
	if p.Skip {
		at, err := r.obey(ctx, v, p)
		if err == nil {
			err = r.record(ctx, v, at, bySkipping)
		}
		if err != nil {
			return at, err
		}
		return at, r.tracker.Move(ctx, r.move(p.Offset, at))
	}
	at, err := markOf(p)
	if err != nil {
		return at, err
	}
	at.number = min(at.number, v.Delivered.Consumer)
	reused, err := r.reused(ctx, at, v.bounds)
	switch {
	case err != nil:
	case reused:
		at, err = r.reportCut(ctx, v, at)
	case p.Stale:
		at, err = r.refresh(ctx, v, at)
	case isStopped(p), p.Reread: // the move clears these
	default:
		return at, nil
	}
	if err != nil {
		return at, err
	}
	return at, r.tracker.Move(ctx, r.move(p.Offset, at))
}

// catchUp does the work of [reader.look] for one view.
func (r *reader) catchUp(ctx, link context.Context, v view, batch []*message) error {
	missing, err := r.countMissing(link, v, batch)
	if err != nil {
		return err
	}
	// The server acknowledges a delivered message when it drops it. Give its instance until the next look to store it.
	if missing > 0 && len(batch) == 0 && r.suspect != r.at.offset() {
		r.suspect = r.at.offset()
		return nil
	}
	if err := r.reportLead(link, v, missing); err != nil {
		return err
	}
	if len(batch) > 0 {
		newest := batch[len(batch)-1].seq
		if r.settings != nil && v.last < newest {
			return fmt.Errorf("the leader of stream %q lacks messages that were delivered: check its servers", r.Stream)
		}
		return r.read(ctx, link, v, max(min(v.Delivered.Stream, v.last), newest), batch)
	}
	end, err := r.undeliverable(link, v)
	if err != nil {
		return err
	}
	if r.at.seq < end {
		if err := r.read(ctx, link, v, end, nil); err != nil {
			return err
		}
	}
	return r.follow(ctx, link, v.last)
}

// undeliverable returns the sequence up to which the consumer cannot expect its messages from the durable.
func (r *reader) undeliverable(ctx context.Context, v view) (uint64, error) {
	end := max(v.acked(), min(r.at.direct, v.last))
	if v.NumPending > 0 || v.NumAckPending > 0 || v.last <= max(end, r.at.seq) {
		return end, nil
	}
	next, err := r.after(ctx, max(end, r.at.seq), r.filters, heads{})
	if next != nil && next.time.Before(v.TimeStamp) { // the filter has changed, and changed back
		end = v.last
	}
	return end, err
}

// read stores the stream's messages up to end, together with the sorted messages that the reader holds.
func (r *reader) read(ctx, link context.Context, v view, end uint64, held []*message) error {
	scan := r.scan(r.filters, max(r.at.seq, v.gone), end, held)
	for first := true; ; first = false {
		batch, err := scan.next(link)
		if err != nil {
			return err
		}
		repairs := first && between(batch, r.at.seq, v.acked()) > 0
		if repairs {
			r.tracker.LogRepair(ctx, "stream", r.Stream, "position", r.at.seq, "group", v.acked())
		}
		to := r.at.past(batch)
		if scan.done() {
			to, err = r.shift(link, to, max(to.seq, end))
			if err != nil {
				return err
			}
		}
		to.number = r.numberAt(v, to.seq, batch)
		if err := r.advance(ctx, link, batch, to); err != nil {
			return err
		}
		r.owed.Store(minus(v.acked(), to.seq))
		if scan.done() {
			return nil
		}
		r.presence.end() // the stream may overtake a long read
	}
}

// numberAt returns how many deliveries are certainly stored once the batch has moved the position to seq.
func (r *reader) numberAt(v view, seq uint64, batch []*message) uint64 {
	if seq >= min(v.Delivered.Stream, v.last) {
		return v.Delivered.Consumer
	}
	number := r.at.number + between(batch, max(r.at.seq, beforeStart(v.ConsumerInfo)), seq)
	if seq >= v.AckFloor.Stream {
		number = max(number, v.AckFloor.Consumer)
	}
	return min(number, v.Delivered.Consumer)
}

// follow moves the position to the sequence last, unless a message for the consumer lies on the way.
// Otherwise the position of a quiet subject would fall out of the stream.
func (r *reader) follow(ctx, link context.Context, last uint64) error {
	if last == 0 && r.settings == nil { // an empty stream does not show what it has dropped
		return nil
	}
	if last <= r.at.seq {
		r.presence.beginAt(r.asked)
		return nil
	}
	next, err := r.after(link, r.at.seq, r.filters, heads{})
	if err != nil || next != nil {
		return err
	}
	info, err := r.info(link)
	if err != nil {
		return err
	}
	if info.NumAckPending > 0 || r.at.unseen(info) > 0 {
		return nil // an instance may hold a message that the stream has dropped
	}
	to, err := r.shift(link, r.at, last)
	if err != nil {
		return err
	}
	if info.AckFloor.Stream <= last {
		to.number = max(to.number, info.AckFloor.Consumer)
	}
	if err := r.advance(ctx, link, nil, to); err != nil {
		return err
	}
	r.owed.Store(0)
	r.presence.beginAt(r.asked)
	return nil
}

// followAtStop passes the messages of other subjects that have come since the last look. If that fails
// and the stream drops them, the next start reports a possible loss.
func (r *reader) followAtStop(ctx context.Context) {
	if !r.filtered() || r.astray || r.at.tag != tagOf(r.filters) || !r.presence.unbroken() {
		return
	}
	stream, err := r.bounds(ctx)
	if err == nil {
		_ = r.follow(ctx, ctx, stream.last)
	}
}
