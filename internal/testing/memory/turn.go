package memory

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// extract removes the rows that take accepts.
func extract(rows *[]Row, take func(*Row) bool) {
	n := 0
	for i := range *rows {
		if !take(&(*rows)[i]) {
			if n != i {
				(*rows)[n] = (*rows)[i]
			}
			n++
		}
	}
	*rows = (*rows)[:n]
}

// Surface implements [dialect.Turn].
func (m *Store) Surface(ctx context.Context, _ dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	ok, err = m.fenced(ctx, "surface", lease, func(*Lane) error {
		now := m.Now()
		extract(&m.ParkedRows, func(r *Row) bool {
			if r.Lane != lease.Lane || !r.due(dialect.Scheduled, now) || moved == limit {
				return false
			}
			m.Seq, moved = m.Seq+1, moved+1
			r.Seq, r.Pos, r.readyAt = m.Seq, 0, now
			m.ReadyRows = append(m.ReadyRows, *r)
			return true
		})
		return nil
	})
	return moved, ok, err
}

// batch collects the rows of a read.
type batch struct {
	dialect.Limit
	rows []dialect.Row
	size int64
}

func (b *batch) full() bool { return len(b.rows) == b.Rows || b.Bytes > 0 && b.size >= b.Bytes }

func (b *batch) add(r *Row, age time.Duration) {
	b.rows, b.size = append(b.rows, r.Row), b.size+int64(len(r.Payload)+len(r.Headers))
	b.rows[len(b.rows)-1].Age = age
}

func (m *Store) excepted(r *Row, limit *dialect.Limit) bool {
	paused := slices.Contains(limit.Paused, r.Topic) || slices.Contains(limit.PausedTypes, dialect.TopicType{Topic: r.Topic, Type: r.Type})
	return !m.Lax && (r.KeyHash.Valid && slices.Contains(limit.Except, r.KeyHash.V) || r.Pos != 0 && paused)
}

// keys returns a lane's blocked keys, and its held rows in seq order.
func (m *Store) keys(lane int) (blocked map[int64]bool, held map[int64][]*Row) {
	blocked, held = make(map[int64]bool), make(map[int64][]*Row)
	for i := range m.ParkedRows {
		switch r := &m.ParkedRows[i]; {
		case r.Lane != lane:
		case r.Blocking:
			blocked[r.KeyHash.V] = true
		case r.State == dialect.Held:
			held[r.KeyHash.V] = append(held[r.KeyHash.V], r)
		}
	}
	for _, rows := range held {
		slices.SortFunc(rows, func(a, b *Row) int { return cmp.Compare(a.Seq, b.Seq) })
	}
	return blocked, held
}

// Due implements [dialect.Turn].
func (m *Store) Due(ctx context.Context, _ dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	b := batch{Limit: limit}
	err := m.run(ctx, "due", lane, func() error {
		var heads []*Row
		now := m.Now()
		for i := range m.ParkedRows {
			r := &m.ParkedRows[i]
			due := r.due(dialect.Retry, now) || limit.Shelf.Valid && r.Shelf() == limit.Shelf.V
			if r.Lane == lane && due && !m.excepted(r, &limit) {
				heads = append(heads, r)
			}
		}
		if len(heads) == 0 {
			return nil
		}
		slices.SortStableFunc(heads, func(a, b *Row) int { return a.Due.Compare(b.Due) })
		_, held := m.keys(lane)
		each := max(limit.Depth, (limit.Rows-len(heads))/len(heads)) // held rows share the part of the limit that the heads leave
		for _, head := range heads {
			run := []*Row{head}
			if rows := held[head.KeyHash.V]; head.KeyHash.Valid {
				run = append(run, rows[:min(each, len(rows))]...)
			}
			for i := 0; i < len(run) && !b.full(); i++ {
				b.add(run[i], now.Sub(run[i].CreatedAt))
				row := &b.rows[len(b.rows)-1]
				if row.LastReason = run[i].Reason; i == 0 {
					row.Overdue = now.Sub(head.Due)
				}
			}
		}
		return nil
	})
	return b.rows, err
}

// Ready implements [dialect.Turn].
func (m *Store) Ready(ctx context.Context, _ dialect.DB, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = m.run(ctx, "ready", lane, func() (err error) {
		if limit.Server != 0 && limit.Server != m.Server {
			after = 0
		}
		rows, err = m.read(lane, after, limit, func(r *Row) bool { return m.excepted(r, &limit) })
		return err
	})
	return rows, err
}

func (m *Store) read(lane int, after int64, limit dialect.Limit, skip func(*Row) bool) ([]dialect.Row, error) {
	if m.Afters = append(m.Afters, after); m.Unreadable != nil && m.Unreadable(lane) {
		return nil, Error(dialect.Other)
	}
	b, now := batch{Limit: limit}, m.Now()
	for i, skipped := 0, 0; i < len(m.ReadyRows) && !b.full() && skipped < dialect.MaxExcepted; i++ {
		switch r := &m.ReadyRows[i]; {
		case r.Lane != lane || r.Seq <= after:
		case skip(r):
			skipped++
		default:
			b.add(r, now.Sub(r.readyAt))
		}
	}
	if m.RowsRead += len(b.rows); len(b.rows) > 0 {
		blocked, _ := m.keys(lane)
		for i := range b.rows {
			b.rows[i].Blocked = b.rows[i].KeyHash.Valid && blocked[b.rows[i].KeyHash.V]
		}
	}
	return b.rows, nil
}

func settleOp(archive bool) string {
	if archive {
		return "settle and archive"
	}
	return "settle"
}

// Settle implements [dialect.Turn].
func (m *Store) Settle(ctx context.Context, _ dialect.DB, lease dialect.Lease, ttl time.Duration, s dialect.Settlement) (bool, error) {
	return m.fenced(ctx, settleOp(s.Archive), lease, func(*Lane) error {
		if m.referenced(s.Published) || m.referenced(s.Hold) || m.referenced(s.Expired) || slices.ContainsFunc(s.Failed, func(f dialect.Failure) bool { return m.Referenced[f.ID] }) {
			return dialect.ErrConstraint
		}
		m.settle(lease.Lane, ttl, &s)
		return nil
	})
}

func (m *Store) referenced(rows []dialect.Ref) bool {
	return slices.ContainsFunc(rows, func(r dialect.Ref) bool { return m.Referenced[r.ID] })
}

func (m *Store) settle(lane int, ttl time.Duration, s *dialect.Settlement) {
	now := m.Now()
	m.Lanes[lane].Until, m.Lanes[lane].Served = now.Add(ttl), now
	// change applies the settlement to a row. It reports whether the settlement names the row, and
	// whether the row stays in its table.
	change := func(r *Row, published, expired []dialect.Ref, failed []dialect.Failure) (named, stays bool) {
		ref := r.Ref()
		if slices.Contains(expired, ref) {
			r.State = dialect.Expired
			m.DoneRows = append(m.DoneRows, *r)
			return true, false
		}
		if slices.Contains(published, ref) {
			if s.Archive {
				m.DoneRows = append(m.DoneRows, *r)
			}
			return true, false
		}
		if i := slices.IndexFunc(failed, func(f dialect.Failure) bool { return f.Ref == ref }); i >= 0 {
			f := &failed[i]
			r.Attempts, r.Reason, r.Blocking, r.State, r.Due = f.Attempts, f.Reason, f.Blocking, dialect.Retry, now.Add(f.Delay)
			if m.Parkings++; f.Dead {
				r.State = dialect.Dead
			}
			return true, true
		}
		if named = r.Pos == 0 && slices.Contains(s.Hold, ref); named {
			r.State = dialect.Held
		}
		return named, true
	}
	extract(&m.ReadyRows, func(r *Row) bool {
		if r.Lane != lane {
			return false
		}
		named, stays := change(r, s.Published, s.Expired, s.Failed)
		if named && stays {
			m.park(r)
		}
		return named
	})
	if len(s.PublishedParked)+len(s.FailedParked)+len(s.Failed)+len(s.Hold)+len(s.ExpiredParked) == 0 {
		return
	}
	extract(&m.ParkedRows, func(r *Row) bool {
		if r.Lane != lane {
			return false
		}
		_, stays := change(r, s.PublishedParked, s.ExpiredParked, s.FailedParked)
		return !stays
	})
	m.promote(lane)
}

// promote makes the first row of each key its head.
func (m *Store) promote(lane int) {
	first := make(map[int64]int64)
	waits := func(r *Row) bool { return r.Lane == lane && (r.Blocking || r.State == dialect.Held) }
	for i := range m.ParkedRows {
		if r := &m.ParkedRows[i]; waits(r) {
			first[r.KeyHash.V] = min(r.Seq, cmp.Or(first[r.KeyHash.V], math.MaxInt64))
		}
	}
	for i := range m.ParkedRows {
		switch r := &m.ParkedRows[i]; {
		case !waits(r):
		case r.State == dialect.Held && r.Seq == first[r.KeyHash.V]:
			r.State, r.Blocking, r.Due = dialect.Retry, true, m.Now()
		case r.State == dialect.Retry && r.Seq > first[r.KeyHash.V]:
			r.State, r.Blocking = dialect.Held, false
		}
	}
}
