package selection

import (
	"context"
	"math"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// A Request says what to replay.
type Request struct {
	Filter
	// Cursor fixes the times. Its DoneAt and Pos are the rank of the last message that was replayed.
	Cursor dialect.Cursor
	NewIDs bool
	// Reorder lets messages go behind newer ones of their keys.
	Reorder bool
	// Tables names the outbox, so that no other accepts its positions.
	Tables dialect.Tables

	// A plan reads these.
	rules    []control.Rule // the pauses and TTLs
	handlers string         // the consumer whose handlers serve the outbox, if any

	resumed bool
}

// readControls reads what q needs of the controls.
func (s *Source) readControls(ctx context.Context, q *Request) error {
	return batchsize.Insist(ctx, s.engine.Dialect, func() error {
		state, err := control.Read(ctx, s.engine.Store, s.db)
		q.rules, q.handlers = state.Rules, state.Handlers.Consumer
		return err
	})
}

// keepsOrder reports whether the replay must leave each key with its newest message; see newer.go.
func (q *Request) keepsOrder() bool { return q.NewIDs && !q.Reorder }

// inDoneOrder reports whether the messages go in the order in which they were done. That differs from their keys'
// order if they were discarded, if one has passed a dead letter, or if the clock was set back.
func (q *Request) inDoneOrder() bool { return q.Outcome == dialect.Published && !q.keepsOrder() }

// rank returns a done row's rank. Unless that is its place in the done table, it is its seq, and scheduled messages follow by due time.
// Those ranks are negative, unlike any time.
func (q *Request) rank(r *Row) rank {
	switch {
	case q.inDoneOrder():
		return rank{r.At, r.Pos}
	case r.Seq == 0:
		return rank{math.MinInt64/2 + r.Due, r.Pos}
	default:
		return rank{math.MinInt64 + r.Seq, r.Pos}
	}
}

// ForReplay selects up to limit done messages (0 means all). The source must be full.
func (s *Source) ForReplay(ctx context.Context, q Request, limit int) (*Set, error) {
	after := rank{math.MinInt64}
	if q.Cursor.DoneAt < 0 && q.Cursor.DoneAt != q.Cursor.From {
		after = rank{q.Cursor.DoneAt, q.Cursor.Pos}
		q.Cursor.DoneAt, q.Cursor.Pos = q.Cursor.From, 0
	}
	return collect(limit, func(set *Set) error {
		set.rules, set.keys = q.rules, make(places)
		return s.donePages(ctx, q, func(page []Row) error {
			unhandled, err := s.unhandled(ctx, &q, page)
			for i := 0; i < len(page) && err == nil; i++ {
				if r := &page[i]; q.rank(r).compare(after) > 0 {
					e := set.entryOf(r, q.rank(r))
					if e.Lacked = e.Lacked || unhandled[r.ID]; q.NewIDs {
						e.Type = r.Type
					}
					set.addEntry(e)
					set.noteKey(r)
				}
				if set.full() && q.inDoneOrder() {
					return errEnough
				}
			}
			return err
		})
	})
}

// donePages passes the rows that q would replay to visit, a page at a time, in the order in which they were done. The source must be full.
func (s *Source) donePages(ctx context.Context, q Request, visit func([]Row) error) error {
	each := func(page []Row) error {
		page = slices.DeleteFunc(page, func(r Row) bool { return !q.matches(ctx, &r, q.Cursor.Begun) })
		page, err := s.replayable(ctx, &q, page)
		if err == nil && q.NewIDs {
			page, err = s.copyable(ctx, &q, page)
		}
		if err != nil {
			return err
		}
		return visit(page)
	}
	if len(q.IDs) == 0 {
		return stopped(s.windows(ctx, q, each))
	}
	rows, err := s.byID(ctx, dialect.DoneTable, q.Filter, q.IDs)
	if err != nil {
		return err
	}
	start := Row{At: q.Cursor.DoneAt, Pos: q.Cursor.Pos}
	return stopped(each(slices.DeleteFunc(rows, func(r Row) bool { return compareDone(r, start) <= 0 || r.At >= q.Cursor.Until })))
}

// replayable returns the done rows without those whose message is waiting, has a later row, or was recovered, replaced or copied.
func (s *Source) replayable(ctx context.Context, q *Request, rows []Row) ([]Row, error) {
	if err := s.readLetters(ctx, dialect.DoneTable, rows); err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(r Row) bool { return r.Recovered || r.Letter.ReplacedBy != "" })
	ids := idsOf(rows)
	for i := range rows {
		ids = append(ids, q.copyIDs(&rows[i])...)
	}
	history := make(map[[16]byte][]Row)
	for _, table := range messageTables {
		found, err := s.byID(ctx, table, Filter{Headers: q.Headers}, ids)
		if err != nil {
			return nil, err
		}
		for _, r := range found {
			history[r.ID] = append(history[r.ID], r)
		}
	}
	return slices.DeleteFunc(rows, func(r Row) bool {
		copied := slices.ContainsFunc(q.copyIDs(&r), func(id [16]byte) bool { return len(history[id]) > 0 })
		return copied || slices.ContainsFunc(history[r.ID], func(other Row) bool { return q.supersedes(other, r) })
	}), nil
}

// supersedes reports whether another row of the same id keeps the done row r from a replay.
func (q *Request) supersedes(other, r Row) bool {
	switch {
	case q.NewIDs && q.selectsPublished(&other) && compareDone(other, r) < 0:
		return true // the first row has the message's true place in its key
	case q.NewIDs && r.State == dialect.Published:
		return false // consumers drop a plain replay, so it does not stand in for a copy
	case other.State != dialect.Published && !other.Dropped():
		return true
	case compareDone(other, r) <= 0:
		return false
	case r.Dropped():
		return true
	default: // a past range of published messages can be replayed many times
		return other.At < q.Cursor.Until || other.At >= q.Cursor.Begun
	}
}

// selectsPublished reports whether r is a published row that q selects, given that q selects a later row of its id.
func (q *Request) selectsPublished(r *Row) bool {
	wanted := r.State == dialect.Published && (q.Outcome == "" || q.Outcome == dialect.Published)
	return wanted && r.At >= q.Cursor.From && q.accepts(r, q.Cursor.Begun)
}
