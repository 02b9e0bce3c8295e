package move

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// fenceTarget fences the target. If the target turns out not to be empty, it removes the fence again.
func (m *mover) fenceTarget(ctx context.Context) error {
	fence := func(ctx context.Context, table dialect.Table) error {
		return m.to.db.Fence(ctx, table, dialect.MovingHere+": wait until the move is complete", false)
	}
	err := m.steps(ctx, Reserving, m.to.hold(dialect.MovingHere), m.each(m.to, fence), m.checkEmpty)
	if errors.Is(err, ErrRefused) {
		return cmp.Or(m.release(ctx, m.to), err)
	}
	return err
}

// fenceSource stops the source's relays, and then its other writers.
func (m *mover) fenceSource(ctx context.Context) error {
	from := m.from
	fence := m.each(from, func(ctx context.Context, table dialect.Table) error {
		return from.db.Fence(ctx, table, dialect.MovedTo+from.Name, from.Forward && slices.Contains(produced, table))
	})
	first, second := fence, step(m.cut)
	if from.Forward {
		// With forwarding, inserts continue and may commit out of order. So cut first: the fence waits for
		// open writers, and after that no new row can appear below the cut.
		first, second = second, first
	}
	return m.steps(ctx, Fencing, m.gatherLanes, from.hold(dialect.MovingTo+from.Name), first, second, func(ctx context.Context) error {
		from.Fenced = true
		return from.save(ctx)
	})
}

// cut records the highest ready and parked positions. Rows up to them are copied, and later ones are forwarded.
func (m *mover) cut(ctx context.Context) error {
	if m.from.Cut != nil {
		return nil
	}
	marks, err := get(ctx, m.from, m.from.db.Marks)
	if err != nil {
		return err
	}
	m.from.LastSeq, err = get(ctx, m.from, m.from.db.LastSeq)
	if err != nil {
		return err
	}
	m.from.Cut = &marks
	return m.from.save(ctx)
}

// gatherLanes takes the source's lanes as relays release them, which causes no duplicates.
func (m *mover) gatherLanes(ctx context.Context) error {
	owner := dialect.MovingTo + m.from.Name
	for began := time.Now(); time.Since(began) < m.cfg.Grace; backoff.Sleep(ctx, 10*time.Millisecond) {
		if err := m.from.do(ctx, func(ctx context.Context) error { return m.from.db.HoldLanes(ctx, owner, false) }); err != nil {
			return err
		}
		lanes, err := m.from.lanes(ctx)
		if err != nil || !slices.ContainsFunc(lanes, func(l dialect.LaneState) bool { return l.Owner != owner }) {
			return err
		}
	}
	return nil
}

// awaitLeases waits until the leases that the move took by force would have expired. Until then, a
// relay may still publish from the source.
func (m *mover) awaitLeases(ctx context.Context) error {
	lanes, err := m.from.lanes(ctx)
	var longest time.Duration
	for _, lane := range lanes {
		longest = max(longest, -lane.Served.V)
	}
	backoff.Sleep(ctx, longest)
	return cmp.Or(err, ctx.Err())
}

// openLanes frees the target's lanes for relays. It raises every epoch above the source's highest,
// because a key may be in another lane now.
func (m *mover) openLanes(ctx context.Context) error {
	lanes, err := m.from.lanes(ctx)
	if err != nil {
		return err
	}
	var highest int64
	for _, lane := range lanes {
		highest = max(highest, lane.Epoch)
	}
	return m.to.freeLanes(highest)(ctx)
}

// release returns a side to normal use.
func (m *mover) release(ctx context.Context, s *side) error {
	return m.steps(ctx, m.stage, m.each(s, s.db.Unfence), s.freeLanes(0), s.enter(idle))
}

func (s *side) lanes(ctx context.Context) ([]dialect.LaneState, error) {
	return get(ctx, s, func(ctx context.Context) ([]dialect.LaneState, error) { return s.engine.ViewLanes(ctx, s.box.DB()) })
}

func (s *side) hold(note string) step {
	return func(ctx context.Context) error {
		return s.do(ctx, func(ctx context.Context) error { return s.db.HoldLanes(ctx, note, true) })
	}
}

func (s *side) freeLanes(epochs int64) step {
	return func(ctx context.Context) error {
		return s.do(ctx, func(ctx context.Context) error { return s.db.FreeLanes(ctx, epochs) })
	}
}
