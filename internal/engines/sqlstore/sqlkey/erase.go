package sqlkey

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Erasure counts a key's messages after [Search.Erase].
type Erasure struct {
	Erased, Earlier, Dead, Left, Unread int
	UnreadBy                            string
}

// eraseRows is the most rows that one transaction erases.
const eraseRows = 100

// Erase erases the key's done and dead messages, whatever hash their producer stored. After an error, only Erased is set.
//
// It scans the tables twice, because a replay may copy a message into the ready table after that table was scanned and
// before the message is erased. The second scan reads only the end of the done table.
func (s *Search) Erase(ctx context.Context) (n Erasure, err error) {
	s.anyHash = true
	end, err := s.end(ctx, donePath)
	if err != nil {
		return n, err
	}
	seen, dead, unread := make(waiting), make(map[int64]bool), make(map[int64]bool)
	for pass, since := range []int64{start, end} {
		err := s.walk(ctx, since, func(rows []Row) error {
			var todo []*Row
			for i := range rows {
				switch r := &rows[i]; {
				case !ended(r):
				case s.spares(r, &n):
					unread[r.pos] = true
				case !r.Erased:
					todo = append(todo, r)
				case pass == 0 && (r.table == dialect.DoneTable || !dead[r.pos]): // a walk reads the parked table twice
					n.Earlier++
				}
			}
			erased, err := s.erase(ctx, todo)
			n.Erased += erased
			for i := range rows {
				seen.note(&rows[i])
				if rows[i].State == dialect.Dead {
					dead[rows[i].pos] = true
				}
			}
			return err
		})
		if err != nil {
			return Erasure{Erased: n.Erased}, err
		}
	}
	n.Left, n.Unread = len(unread), len(unread)
	for _, r := range seen {
		n.Left += sqlstore.Bit(!r.Erased)
		n.Dead += sqlstore.Bit(r.Erased && r.State == dialect.Dead)
	}
	return n, nil
}

// Erasable counts what Erase would do.
func (s *Search) Erasable(ctx context.Context) (n Erasure, err error) {
	s.anyHash = true
	count := func(r *Row) {
		switch {
		case !ended(r):
			n.Left += sqlstore.Bit(!r.Erased)
		case s.spares(r, &n):
			n.Left++
			n.Unread++
		case r.Erased:
			n.Earlier++
		default:
			n.Erased++
		}
	}
	seen := make(waiting)
	err = s.walk(ctx, start, func(rows []Row) error {
		for i := range rows {
			seen.note(&rows[i])
			if rows[i].table == dialect.DoneTable {
				count(&rows[i])
			}
		}
		return nil
	})
	if err != nil {
		return Erasure{}, err
	}
	for _, r := range seen {
		count(&r)
		n.Dead += sqlstore.Bit(r.State == dialect.Dead)
	}
	return n, nil
}

// spares reports whether a subscriber has yet to read r, and names it in n.
func (s *Search) spares(r *Row, n *Erasure) bool {
	if s.Lacks == nil || r.table != dialect.DoneTable || r.State != dialect.Published || r.Erased {
		return false
	}
	name, lacks := s.Lacks(r.Topic, r.pos)
	n.UnreadBy = cmp.Or(n.UnreadBy, name)
	return lacks
}

// ended reports whether r is done or dead, so that no relay will deliver it.
func ended(r *Row) bool { return r.table == dialect.DoneTable || r.State == dialect.Dead }

// erase erases rows of one table, marks them and returns their number.
func (s *Search) erase(ctx context.Context, rows []*Row) (total int, err error) {
	for len(rows) > 0 && err == nil {
		most := min(len(rows), eraseRows)
		if i := slices.IndexFunc(rows[:most], func(r *Row) bool { return r.Lane != rows[0].Lane }); i > 0 {
			most = i // a transaction locks one lane
		}
		err = s.writes.Do(ctx, s.store, most, func(n int) error {
			var erased []*Row
			_, err := batchsize.Finish(ctx, func(ctx context.Context) (int, error) {
				return 0, s.try(ctx, s.e.Write, func(tx *sql.Tx) (err error) {
					erased, err = s.update(ctx, tx, rows[:n])
					return err
				})
			})
			if err != nil {
				return err
			}
			for _, r := range erased {
				r.Erased = true
			}
			total, rows = total+len(erased), rows[n:]
			return nil
		})
	}
	return total, err
}

// update erases rows of one table and lane, and returns them, except those that are no longer dead. Each
// statement finds one row by its primary key, so it locks no other.
func (s *Search) update(ctx context.Context, tx *sql.Tx, rows []*Row) (erased []*Row, err error) {
	table := rows[0].table
	if table == dialect.ParkedTable {
		if err := s.e.LockLane(ctx, tx, rows[0].Lane); err != nil {
			return nil, err
		}
	}
	for _, r := range rows {
		row := s.e.and(where, "pos", "=", r.pos)
		if table == dialect.DoneTable {
			row = s.e.and(row, doneAt, "=", r.at)
		} else if now, err := s.rows(ctx, tx, table, row); err != nil {
			return nil, err
		} else if !slices.ContainsFunc(now, func(r Row) bool { return r.State == dialect.Dead }) {
			continue
		}
		if err := sqlstore.Exec(ctx, tx, s.e.Expand("UPDATE {"+string(table)+"} SET "+s.e.Erase+row.text), row.args...); err != nil {
			return nil, err
		}
		// A policy, a rule or a trigger can skip the update without an error.
		if now, err := s.rows(ctx, tx, table, row); err != nil {
			return nil, err
		} else if slices.ContainsFunc(now, func(r Row) bool { return !r.Erased }) {
			return nil, fmt.Errorf("the server ignored an update of %s: let this user update its rows, in row security, rules and triggers", s.e.Expand("{"+string(table)+"}"))
		}
		erased = append(erased, r)
	}
	return erased, nil
}
