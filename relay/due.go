package relay

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/floors"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file reads a lane's due messages.

// wantsDue reports whether to read due messages. It is false while earlier retries are about to get a publish call.
func (d *driver) wantsDue(h *hold) bool {
	return h.due.wanted && d.reachedOrWake(h.lane.dueAt) && !slices.ContainsFunc(h.window.Queues(), func(q *window.Queue) bool {
		return q.Kind == window.Retry && q.Len() > 0 && !q.Flow.Stuck(d.now) && q.Gate.Allows(true) > 0
	})
}

// readDue moves due scheduled messages to the ready table, and reads due retries.
func (d *driver) readDue(h *hold) {
	relay := d.relay
	r := d.begin(h, &h.due, floors.Mark{})
	limit := r.limit()
	scheduled := h.scheduled
	h.scheduled = false
	h.unshelver.unread = false
	d.skipHidden(r, &limit)
	moved := 0
	held := true
	full := false
	more := false
	d.query(h.publishing, "read due", func(ctx context.Context) error {
		if scheduled {
			moved, held, more = relay.surface(ctx, h.lease)
			if !held {
				return nil
			}
		}
		rows, err := relay.store.Due(ctx, relay.db, h.lease.Lane, limit)
		full = r.fetched(rows, limit)
		return cmp.Or(relay.shrink(ctx, r.rows, err), relay.readDeadlines(ctx, r.items))
	}, func(err error) {
		if !held {
			d.lose(h)
		}
		h.unshelver.rows = 0
		l := h.lane
		took := d.searchTime(r.began)
		switch added := d.add(r, &h.due, full, err); {
		case added+moved == 0:
			l.misses++
			l.dueAt = d.now.Add(max(backoff.Ceiling(l.misses, d.cfg.PollMin, d.cfg.PollMax)/2, searchFactor*took))
		case len(r.hidden) > 0:
			l.misses = 0
			l.dueAt = d.now.Add(skipFactor * took)
		default:
			l.misses = 0
		}
		if moved > 0 || len(r.hidden) > 0 {
			h.active = d.now
		}
		h.ready.wanted = h.ready.wanted || moved > 0
		if more {
			h.scheduled = true
			h.due.wanted = true
			h.due.more = true
		}
	})
}

// hiding hides the retries of a class until a time, as long as they are paused or stuck.
type hiding struct {
	flow  *class.Flow
	until time.Time
}

func (l *lane) hide(what dialect.TopicType, flow *class.Flow, until time.Time) {
	if l.hidden == nil {
		l.hidden = make(map[dialect.TopicType]hiding)
	}
	l.hidden[what] = hiding{flow, until}
}

// skipHidden makes a read of due messages leave out the classes that are hidden in its lane.
func (d *driver) skipHidden(r *reading, limit *dialect.Limit) {
	hidden := r.hold.lane.hidden
	maps.DeleteFunc(hidden, func(_ dialect.TopicType, h hiding) bool {
		return !d.now.Before(h.until) || !h.flow.Class.BreakerOpen(d.now) && !h.flow.Stuck(d.now)
	})
	r.hidden = maps.Clone(hidden)
	byName := func(a, b dialect.TopicType) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Type, b.Type))
	}
	for _, what := range slices.SortedFunc(maps.Keys(hidden), byName) {
		d.noteTrouble(r.hold, hidden[what].flow.Class, 0)
		switch {
		case len(limit.Paused)+len(limit.PausedTypes) == dialect.MaxPaused:
		case what.Type == "":
			limit.Paused = append(limit.Paused, what.Topic)
		default:
			limit.PausedTypes = append(limit.PausedTypes, what)
		}
	}
}

// surface moves due scheduled messages to the ready table. It only reports an error, such as a
// lock timeout, so that the lane continues with its other messages.
func (r *Relay) surface(ctx context.Context, lease dialect.Lease) (moved int, held, more bool) {
	err := r.surfaces.Do(ctx, r.store, r.cfg.Batch, func(limit int) (err error) {
		moved, held, err = r.store.Surface(ctx, r.db, lease, limit)
		more = moved == limit
		return err
	})
	if err != nil {
		r.erred(ctx, "surface", err)
		return 0, true, false
	}
	if moved > 0 {
		r.observe(Surfaced{Lane: lease.Lane, Messages: moved})
	}
	return moved, held, more
}
