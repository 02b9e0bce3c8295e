package selection

import (
	"cmp"
	"context"
	"database/sql"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/operators/keyorder"
)

// This file applies the rule of package keyorder to the messages that their recipients lack: discarded and expired ones,
// and those that a consumer has finished without a handler. Any other message is a duplicate, which has had its place.

// settleTime bounds how long after its done_at a row is committed.
const settleTime = time.Minute

// leavesPassed reports whether q may send lacked messages under their own ids, and must leave out those whose keys have gone on.
func (q *Request) leavesPassed() bool {
	return !q.NewIDs && !q.Reorder && (q.Outcome != dialect.Published || q.handlers != "")
}

// unhandled returns the ids of the published rows that no handler has got. It returns none unless handlers serve the outbox.
func (s *Source) unhandled(ctx context.Context, q *Request, rows []Row) (map[[16]byte]bool, error) {
	if q.handlers == "" || !q.leavesPassed() {
		return map[[16]byte]bool{}, nil
	}
	lacked := make(map[[16]byte]bool)
	for i := range rows {
		if rows[i].State == dialect.Published {
			lacked[rows[i].ID] = true
		}
	}
	for _, name := range frozen.ConsumerNames(q.Tables.Prefix, q.handlers)[1:] { // all but the receipts
		err := inParts(ctx, s, &s.lookups, slices.SortedFunc(maps.Keys(lacked), compareIDs), func(part [][16]byte) error {
			ids := make([]string, len(part))
			for i, id := range part {
				ids[i] = uuid.UUID(id).String()
			}
			return s.engine.SQL().Read(ctx, s.db, func(tx *sql.Tx) error {
				recorded, err := s.engine.RecordedAll(ctx, tx, name, ids)
				for i := 0; i < len(recorded) && err == nil; i++ {
					if recorded[i] {
						delete(lacked, part[i])
					}
				}
				return err
			})
		})
		if err != nil {
			return nil, err
		}
	}
	return lacked, nil
}

// inOrder counts the keys that have gone on past a set's lacked messages. It returns a copy of up to limit messages. Unless
// q may reorder, the copy is without those that may have been passed. If again is set, it looks only at what has happened
// since q began.
func (s *Source) inOrder(ctx context.Context, q *Request, all *Set, again bool, limit int) (kept *Set, order Order, err error) {
	kept, err = collect(limit, func(kept *Set) error {
		kept.Spared = all.Spared
		for inShare := range all.shares() { // each reads the done table, so that memory stays bounded
			ahead, doubt, err := s.aheadOf(ctx, q, all, inShare, again)
			if err != nil {
				return err
			}
			order.Overtaken += len(ahead)
			order.Doubt = cmp.Or(order.Doubt, doubt)
			err = all.each(func(e entry) {
				switch {
				case !inShare(e):
				case !q.Reorder && e.Placed && e.Lacked && (doubt != "" || ahead.Passed(e.KeyHash, e.Seq)):
					kept.Spared.Overtaken++
				default:
					kept.entries.Add(e)
				}
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	return kept, order, err
}

// aheadOf returns the keys that have gone on past a wanted entry that is lacked.
//
// It reads all rows that were published since the oldest was enqueued. An index on done's keys would slow every settle
// for a rare command.
func (s *Source) aheadOf(ctx context.Context, q *Request, set *Set, wanted func(entry) bool, again bool) (_ keyorder.Ahead[int64], doubt string, err error) {
	first, since := make(places), int64(math.MaxInt64)
	err = set.each(func(e entry) {
		if e.Placed && e.Lacked && wanted(e) {
			first.lower(e.KeyHash, e.Seq)
			since = min(since, e.Created) // the time of a discard would not do, since a dead letter need not block its key
		}
	})
	if err != nil || len(first) == 0 {
		return nil, "", err
	}
	if again {
		since = max(since, q.Cursor.Begun-settleTime.Microseconds())
	}
	ahead := make(keyorder.Ahead[int64])
	note := func(t Tally) {
		if first.passed(t) {
			ahead.Note(t.KeyHash, t.Seq)
		}
	}
	if q.Undoes(set) { // the messages return ahead of those that wait
		err = s.tallyPublished(ctx, first, since, math.MaxInt, note)
	} else {
		err = s.othersOf(ctx, q, set, first, since, func(m member) {
			if m.Late || !again {
				note(Tally{KeyHash: m.KeyHash, Seq: m.Place})
			}
		})
	}
	if err != nil {
		return nil, "", err
	}
	doubt, err = s.retentionDoubt(ctx, since)
	return ahead, doubt, err
}

// othersOf visits the keys' messages that wait or were done since a time, apart from the set's lacked ones.
func (s *Source) othersOf(ctx context.Context, q *Request, set *Set, keys places, since int64, visit func(member)) error {
	c := s.newCensus(q, keys)
	defer c.close()
	err := set.each(func(e entry) {
		if e.Lacked {
			c.parts.Add(member{ID: e.ID, Sent: planned})
		}
	})
	if err == nil {
		err = s.rowsOfKeys(ctx, keys, make(map[int]int64), since, func(page []Row) error {
			for i := range page {
				if _, ok := keys[page[i].KeyHash]; ok {
					c.add(&page[i])
				}
			}
			return nil
		})
	}
	if err != nil {
		return err
	}
	return c.join(func(m member) {
		if m.Sent == 0 {
			visit(m)
		}
	})
}
