package redis

import (
	"context"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

const lookEvery = 5 * time.Second

// watch looks at all streams again and again, until something fails. It goes on while the readers wait for the database.
func (c *consumer) watch(ctx context.Context, readers []*reader, sink receive.Sink) error {
	since := time.Now()
	for {
		now := time.Now()
		for _, r := range readers {
			err := r.checkMembers(ctx, since)
			if err != nil {
				return r.explain(err)
			}
		}
		since = now
		err := c.look(ctx, readers, sink)
		if err != nil {
			return err
		}
		if !backoff.Sleep(ctx, lookEvery) {
			return ctx.Err()
		}
	}
}

// look tells each reader to align whose position has moved or differs from its group. It tells the sink what waits.
func (c *consumer) look(ctx context.Context, readers []*reader, sink receive.Sink) error {
	viewed := time.Now()
	views := make([]view, len(readers))
	for i, r := range readers {
		v, err := r.view(ctx)
		if err != nil {
			return r.explain(err)
		}
		views[i] = v
	}
	stored, err := c.tracker.Read(ctx)
	if err != nil {
		return fmt.Errorf("redis source: %w", err)
	}
	var total int64
	var positions []position.Position
	for i, r := range readers {
		v := views[i]
		p := stored.Positions[v.key]
		positions = append(positions, p)
		r.stale.Store(p.Stale)
		moved := p.Offset != r.looked // an idle reader must follow the position, to notice when it goes back
		r.looked = p.Offset
		if moved || !aligned(v, p) {
			r.inDoubt.Store(true)
		}
		if err := r.checkOverrun(ctx, v, p, viewed); err != nil {
			return r.explain(err)
		}
		n, err := r.waiting(ctx, v, p)
		if err != nil {
			return r.explain(err)
		}
		if n == unknown || total == unknown {
			total = unknown
		} else {
			total += n
		}
	}
	sink.Warn(track.Undecided(positions...))
	if views[0].noLag {
		sink.Waiting(total) // an unknown count is no failure
	} else {
		passthrough.ReportCount(ctx, sink, total)
	}
	return nil
}

// aligned reports whether [reader.align] would have nothing to do.
func aligned(v view, p position.Position) bool {
	if !binding(p) || v.key.Incarnation == "" || v.miscounts() {
		return false
	}
	at := markOf(p)
	return at.id == v.delivered && at.count == v.count(at.id, at.count)
}

// waiting counts the entries that are unread, pending or to be read again, or returns unknown.
func (g *group) waiting(ctx context.Context, v view, p position.Position) (int64, error) {
	if !v.hasGroup || p.Offset == "" {
		return unknown, nil
	}
	at := markOf(p)
	again, err := g.entries(ctx, at.id, v.acknowledged(), 1)
	if err != nil {
		return unknown, err
	}
	if binding(p) && len(again) > 0 {
		count := v.count(at.id, at.count)
		if count == unknown {
			return unknown, nil
		}
		return max(v.added-count, 1), nil
	}
	if v.miscounts() {
		return v.pending + v.added - v.count(v.delivered, v.read), nil
	}
	if v.lag < 0 {
		return unknown, nil
	}
	return v.pending + v.lag, nil
}
