package memory

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// floor returns a lane's floor, or 0 if the floors belong to another server.
func (m *Store) floor(floors dialect.Floors, lane int) int64 {
	if lane >= len(floors.Lanes) || floors.Server != 0 && floors.Server != m.Server {
		return 0
	}
	return floors.Lanes[lane]
}

// Free reports whether owner may claim a lane.
func (m *Store) Free(lane int, owner string) bool {
	l := &m.Lanes[lane]
	return !l.Until.After(m.Now()) || l.Owner == owner
}

// work returns the lanes with a ready or due message.
func (m *Store) work(floors dialect.Floors) (lanes []dialect.Candidate) {
	ready, due, now := make([]bool, len(m.Lanes)), make([]bool, len(m.Lanes)), m.Now()
	for i := range m.ReadyRows {
		r := &m.ReadyRows[i]
		ready[r.Lane] = ready[r.Lane] || r.Seq > m.floor(floors, r.Lane)
	}
	for i := range m.ParkedRows {
		r := &m.ParkedRows[i]
		if !due[r.Lane] && (r.State == dialect.Retry || r.State == dialect.Scheduled) {
			due[r.Lane] = !r.Due.After(now)
		}
	}
	for lane := range m.Lanes {
		if ready[lane] || due[lane] {
			lanes = append(lanes, dialect.Candidate{Lane: lane, Epoch: m.Lanes[lane].Epoch, Due: due[lane], Owned: m.Lanes[lane].Owner != ""})
		}
	}
	return lanes
}

// Poll implements [dialect.Lanes].
func (m *Store) Poll(ctx context.Context, db dialect.DB, owner string, limit int) ([]dialect.Candidate, error) {
	return m.PollAbove(ctx, db, owner, dialect.Floors{}, limit)
}

// PollAbove implements [dialect.Sweeper].
func (m *Store) PollAbove(ctx context.Context, _ dialect.DB, owner string, floors dialect.Floors, limit int) (lanes []dialect.Candidate, err error) {
	err = m.run(ctx, "poll", -1, func() error {
		m.noteStamp()
		m.Floors = append(m.Floors, slices.Max(append([]int64{0}, floors.Lanes...)))
		lanes = slices.DeleteFunc(m.work(floors), func(c dialect.Candidate) bool { return !m.Free(c.Lane, owner) })
		slices.SortStableFunc(lanes, func(a, b dialect.Candidate) int { return m.Lanes[a.Lane].Served.Compare(m.Lanes[b.Lane].Served) })
		return nil
	})
	if err != nil {
		return nil, err
	}
	return lanes[:min(limit, len(lanes))], nil
}

// Horizon implements [dialect.Sweeper]. It raises no floor without OnHorizon.
func (m *Store) Horizon(ctx context.Context, _ dialect.DB, floors dialect.Floors) (h dialect.Horizon, err error) {
	err = m.run(ctx, "horizon", -1, func() error {
		if h.Begun = 1; m.OnHorizon == nil {
			return nil
		}
		h = m.OnHorizon()
		h.Server = m.Server
		for i := range m.ReadyRows {
			if r := &m.ReadyRows[i]; r.Seq > m.floor(floors, r.Lane) {
				h.Oldest = r.Seq
				break
			}
		}
		return nil
	})
	return h, err
}

// Pending implements [dialect.Lanes].
func (m *Store) Pending(ctx context.Context, _ dialect.DB, owner string) (work, held bool, err error) {
	err = m.run(ctx, "pending", -1, func() error {
		work = len(m.work(dialect.Floors{})) > 0
		for lane := range m.Lanes {
			held = held || !m.Free(lane, owner)
		}
		return nil
	})
	return work, held, err
}

// Claim implements [dialect.Lanes].
func (m *Store) Claim(ctx context.Context, _ dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	err = m.run(ctx, "claim", lane, func() error {
		if ok = m.Free(lane, owner); ok {
			epoch = m.Lanes[lane].Epoch + 1
			m.Lanes[lane] = Lane{owner, epoch, m.Now().Add(ttl), m.Now()}
		}
		return nil
	})
	return epoch, ok && err == nil, err
}

func (m *Store) owns(lease dialect.Lease) bool {
	l := &m.Lanes[lease.Lane]
	return l.Owner == lease.Owner && l.Epoch == lease.Epoch
}

// fenced runs body only if the lease is still valid.
func (m *Store) fenced(ctx context.Context, op string, lease dialect.Lease, body func(l *Lane) error) (ok bool, err error) {
	err = m.run(ctx, op, lease.Lane, func() error {
		if ok = m.owns(lease); !ok {
			return nil
		}
		return body(&m.Lanes[lease.Lane])
	})
	return ok && err == nil, err
}

// Extend implements [dialect.Lanes].
func (m *Store) Extend(ctx context.Context, _ dialect.DB, lease dialect.Lease, ttl time.Duration) (bool, error) {
	return m.fenced(ctx, "extend", lease, func(l *Lane) error {
		l.Until = m.Now().Add(ttl)
		return nil
	})
}

// Release implements [dialect.Lanes].
func (m *Store) Release(ctx context.Context, _ dialect.DB, lease dialect.Lease) error {
	_, err := m.fenced(ctx, "release", lease, func(l *Lane) error {
		l.Owner, l.Until = "", time.Time{}
		return nil
	})
	return err
}
