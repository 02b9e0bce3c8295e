package mysql

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A transaction costs three extra round trips, but a read of messages needs one. Without it, the read could be stale,
// or inherit the application's isolation level and see uncommitted messages. A locking read would wait for every open
// producer.

// Ready reads a batch from one snapshot, usually with one statement. If few rows are ready
// overall, it picks the lane's rows from the index on seq. Otherwise it reads a range of the
// primary key, which scans other lanes' deleted rows only if the batch is short.
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	u, b := unpacker{lane: lane, rows: limit.Room[:0]}, sqlstore.NewBudget(limit)
	fits, backlog := inlined(limit), s.backlog[lane].Load()
	if backlog {
		u.rows = slices.Grow(u.rows, min(limit.Rows, maxRows))
	}
	err := read(ctx, db, func(tx *sql.Tx) (err error) {
		after, err = floorHere(ctx, tx, after, limit.Server)
		if err != nil {
			return err
		}
		few := false
		if !backlog && len(limit.Except) == 0 {
			few, err = s.fewReady(ctx, tx, after)
			if err != nil {
				return err
			}
		}
		switch {
		case len(limit.Except) > 0:
			err = s.readExcept(ctx, tx, &u, b, after, limit)
		case few:
			err = u.read(ctx, tx, b, s.sql.readyFew, fits, fits, fits, lane, after, limit.Rows)
		default:
			err = u.read(ctx, tx, b, s.sql.ready, lane, fits, fits, fits, lane, after, limit.Rows)
		}
		if err != nil {
			return err
		}
		return u.readBodies(ctx, tx, s.sql.readyBodies)
	})
	if err != nil {
		return nil, err
	}
	full := !b.Left()
	s.backlog[lane].Store(full)
	if full && len(u.rows) >= readyAboveRows {
		s.counted(len(u.rows))
	}
	if n := len(u.rows); n > 0 && u.rows[n-1].Age >= rangeAge {
		s.aged[lane].Store(u.rows[n-1].Seq)
	}
	return u.rows, nil
}

// floorHere returns floor if it is valid for the server that runs tx, and 0 otherwise.
func floorHere(ctx context.Context, tx *sql.Tx, floor, server int64) (int64, error) {
	if floor == 0 || server == 0 {
		return floor, nil
	}
	var here int64
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&here}, identitySQL); err != nil || here != server {
		return 0, err
	}
	return floor, nil
}

// fewReady reports whether all lanes together have few rows above a floor. It trusts a
// recent count: a wrong answer costs only a scan of the index entries committed since.
func (s *store) fewReady(ctx context.Context, tx *sql.Tx, floor int64) (bool, error) {
	if few := s.few.holds(); few || s.many.holds() {
		return few, nil
	}
	var n int
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&n}, s.sql.readyCount, floor, readyAboveRows); err != nil {
		return false, err
	}
	s.counted(n)
	return n < readyAboveRows, nil
}

// counted updates the hints s.few and s.many from the number of ready rows that a query found.
func (s *store) counted(rows int) {
	s.few.set(rows < readyAboveRows)
	s.many.set(rows >= readyAboveRows)
}

// readExcept reads ready rows whose keys are not in limit.Except. The server copies every seq in the range that it may
// search, so a lane with a backlog tries a small range first.
func (s *store) readExcept(ctx context.Context, tx *sql.Tx, u *unpacker, b *sqlstore.Budget, after int64, limit dialect.Limit) error {
	margins := []int{dialect.MaxExcepted}
	if s.backlog[u.lane].Load() {
		margins = []int{dialect.MaxExcepted / 10, dialect.MaxExcepted}
	}
	statement, fits, last := s.sql.readyExcept.With(except(limit)), inlined(limit), after
	for _, margin := range margins {
		err := u.read(ctx, tx, b, statement, u.lane, fits, fits, fits, u.lane, after, limit.Rows+margin, last, b.Rows, u.lane)
		if err != nil || !b.Left() {
			return err
		}
		if n := len(u.rows); n > 0 {
			last = u.rows[n-1].Seq
		}
	}
	return nil
}

// except returns the condition for limit.Except. It uses literals, on which the server does a binary search. It lists
// as many keys as fit in listBytes. The relay drops the rows of the remaining keys itself.
func except(limit dialect.Limit) *sqlstore.Where {
	const most = listBytes / len("-9223372036854775808,")
	var w sqlstore.Where
	if keys := limit.Except[:min(len(limit.Except), most)]; len(keys) > 0 {
		w.Add("(key_hash IS NULL OR key_hash NOT IN (" + strings.Trim(sqlstore.JSON(keys), "[]") + "))")
	}
	return &w
}

// dueFilter returns the conditions for limit.Except, limit.Paused and limit.PausedTypes. Of
// each list it names as many entries as fit listBytes.
func dueFilter(limit dialect.Limit) *sqlstore.Where {
	var topics []any
	room := listBytes
	for _, topic := range limit.Paused {
		room -= len(topic)
		if room < 0 {
			break
		}
		topics = append(topics, []byte(topic))
	}
	w := except(limit)
	if len(topics) > 0 {
		w.Add("p.topic NOT IN ("+sqlstore.Marks(len(topics))+")", topics...)
	}
	var pairs []any
	room = listBytes
	for _, paused := range limit.PausedTypes {
		room -= len(paused.Topic) + len(paused.Type)
		if room < 0 {
			break
		}
		pairs = append(pairs, []byte(paused.Topic), []byte(paused.Type))
	}
	if len(pairs) > 0 {
		w.Add("(p.topic, p.type) NOT IN ("+sqlstore.Pairs(len(pairs)/2)+")", pairs...)
	}
	return w
}

func dueColumns(p *sqlstore.Due) []any { return []any{&p.Place, &p.Seq, &p.Key, &p.Followed, &p.Size} }

// Due reads heads and their held rows from one snapshot. Otherwise a concurrent discard
// could promote the next row, and the result would miss it.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	filter := dueFilter(limit)
	err = read(ctx, db, func(tx *sql.Tx) error {
		heads, err := sqlstore.Query(ctx, tx, dueColumns, s.sql.dueHeads.With(filter), filter.Between([]any{lane}, limit.Rows)...)
		if err != nil {
			return err
		}
		heads, err = sqlstore.AddShelved(heads, limit, func(shelf, n int) ([]sqlstore.Due, error) {
			return sqlstore.Query(ctx, tx, dueColumns, s.sql.shelfHeads, lane, shelfOffset(shelf), shelfOffset(shelf+1), n)
		})
		if err != nil || len(heads) == 0 {
			return err
		}
		runs, err := sqlstore.ChooseDue(heads, limit, func(heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
			return s.heldAfter(ctx, tx, lane, heads, each)
		})
		if err != nil {
			return err
		}
		list := sqlstore.Places(sqlstore.DueRefs(runs))
		u := unpacker{lane: lane, parked: true, rows: slices.Grow(limit.Room[:0], len(list))}
		fits := inlined(limit)
		b := sqlstore.NewBudget(dialect.Limit{Rows: len(list)})
		if err := u.read(ctx, tx, b, s.sql.readParked, fits, fits, fits, sqlstore.JSON(list)); err != nil {
			return err
		}
		rows = u.rows
		return u.readBodies(ctx, tx, s.sql.parkedBodies)
	})
	return rows, err
}

// heldAfter is a [sqlstore.HeldReader].
func (s *store) heldAfter(ctx context.Context, tx *sql.Tx, lane int, heads []sqlstore.Due, each int) ([]sqlstore.Due, error) {
	var keys []int64
	var args []any
	headSeq := make(map[int64]int64, len(heads))
	for _, head := range heads {
		keys = append(keys, head.Key.V)
		args = append(args, lane, head.Key.V, each)
		headSeq[head.Key.V] = head.Seq
	}
	union := s.sql.dueHeld + strings.Repeat(" UNION ALL "+s.sql.dueHeld, len(heads)-1)
	held, err := sqlstore.Query(ctx, tx, dueColumns, union, args...)
	if err != nil {
		return nil, err
	}
	keyAndSeq := func(b *sqlstore.Due) []any { return []any{&b.Key, &b.Seq} }
	blocking, err := sqlstore.Query(ctx, tx, keyAndSeq, s.sql.dueBarrier, sqlstore.JSON(keys), lane)
	if err != nil {
		return nil, err
	}
	for _, b := range blocking {
		if b.Seq > headSeq[b.Key.V] {
			held = slices.DeleteFunc(held, func(h sqlstore.Due) bool { return h.Key == b.Key && h.Seq >= b.Seq })
		}
	}
	return held, nil
}
