package memory

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// Surface implements [dialect.Turn].
func (m *Store) Surface(ctx context.Context, _ dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	ok, err = m.fenced(ctx, "surface", lease, func(*Lane) error {
		now := m.Now()
		var taken []int
		for i := range m.ParkedRows {
			r := &m.ParkedRows[i]
			if r.State != dialect.Scheduled || r.Lane != lease.Lane || r.Due.After(now) || moved == limit {
				continue
			}
			m.Seq, moved = m.Seq+1, moved+1
			r.Seq, r.Pos, r.readyAt = m.Seq, 0, now
			m.ReadyRows = append(m.ReadyRows, *r)
			taken = append(taken, i)
		}
		m.ParkedRows = without(m.ParkedRows, taken)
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
	return !m.Lax && (r.KeyHash.Valid && slices.Contains(limit.Except, r.KeyHash.V) || r.Pos != 0 && paused && r.Shelf() < 0)
}

// markBlocked sets Blocked on the rows whose key has a blocking row.
func (m *Store) markBlocked(lane int, rows []dialect.Row) {
	if len(rows) == 0 || len(m.ParkedRows) == 0 {
		return
	}
	byKey := make(map[int64][]*dialect.Row)
	for i := range rows {
		if r := &rows[i]; r.KeyHash.Valid {
			byKey[r.KeyHash.V] = append(byKey[r.KeyHash.V], r)
		}
	}
	for i := range m.ParkedRows {
		if head := &m.ParkedRows[i]; head.Blocking && head.Lane == lane {
			for _, r := range byKey[head.KeyHash.V] {
				r.Blocked = true
			}
		}
	}
}

// held returns a lane's held rows by key, in seq order.
func (m *Store) held(lane int) map[int64][]*Row {
	held := make(map[int64][]*Row)
	for i := range m.ParkedRows {
		if r := &m.ParkedRows[i]; r.State == dialect.Held && r.Lane == lane {
			held[r.KeyHash.V] = append(held[r.KeyHash.V], r)
		}
	}
	for _, rows := range held {
		slices.SortFunc(rows, func(a, b *Row) int { return cmp.Compare(a.Seq, b.Seq) })
	}
	return held
}

// Due implements [dialect.Turn].
func (m *Store) Due(ctx context.Context, _ dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	b := batch{Limit: limit}
	err := m.run(ctx, "due", lane, func() error {
		var heads []*Row
		shelf := spanOf(limit.Shelf.V)
		now := m.Now()
		for i := range m.ParkedRows {
			r := &m.ParkedRows[i]
			if r.State != dialect.Retry || r.Lane != lane {
				continue
			}
			due := !r.Due.After(now) || limit.Shelf.Valid && shelf.has(r)
			if due && !m.excepted(r, &limit) {
				heads = keepEarliest(heads, r, limit.Rows)
			}
		}
		if len(heads) == 0 {
			return nil
		}
		held := m.held(lane)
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
	m.RowsRead += len(b.rows)
	m.markBlocked(lane, b.rows)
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
	var keys []int64 // those whose parked rows change
	extract(&m.ReadyRows, lane, placesOf(s.Failed, s.Published, s.Expired, s.Hold), func(r *Row) bool {
		named, stays := change(r, s.Published, s.Expired, s.Failed)
		if named && stays {
			m.park(r)
			keys = append(keys, r.KeyHash.V)
		}
		return named
	})
	extract(&m.ParkedRows, lane, placesOf(s.FailedParked, s.PublishedParked, s.ExpiredParked), func(r *Row) bool {
		keys = append(keys, r.KeyHash.V)
		_, stays := change(r, s.PublishedParked, s.ExpiredParked, s.FailedParked)
		return !stays
	})
	if len(keys) > 0 {
		m.promote(lane, keys)
	}
}

// promote makes the first row of each of the keys its head.
func (m *Store) promote(lane int, keys []int64) {
	first := make(map[int64]int64)
	for _, key := range keys {
		first[key] = math.MaxInt64
	}
	var waiting []*Row
	for i := range m.ParkedRows {
		r := &m.ParkedRows[i]
		if r.Lane != lane || !r.Blocking && r.State != dialect.Held {
			continue
		}
		if seq, ok := first[r.KeyHash.V]; ok {
			first[r.KeyHash.V] = min(seq, r.Seq)
			waiting = append(waiting, r)
		}
	}
	for _, r := range waiting {
		switch {
		case r.State == dialect.Held && r.Seq == first[r.KeyHash.V]:
			r.State, r.Blocking, r.Due = dialect.Retry, true, m.Now()
		case r.State == dialect.Retry && r.Seq > first[r.KeyHash.V]:
			r.State, r.Blocking = dialect.Held, false
		}
	}
}
