package selection

import (
	"context"
	"errors"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// A Tally sums up some rows of a key.
type Tally = sqlrepair.Tally

// places holds a seq for each of some key hashes.
type places map[int64]int64

// mostKeys bounds the memory of places.
const mostKeys = 100_000

// lower and raise move a key's seq, or add the key.
func (p places) lower(key, seq int64) {
	if old, ok := p[key]; !ok || seq < old {
		p[key] = seq
	}
}

func (p places) raise(key, seq int64) { p[key] = max(p[key], seq) }

// byLane lists the keys of each lane.
func (p places) byLane(lanes int) map[int][]int64 {
	keys := make(map[int][]int64)
	for key := range p {
		lane := dialect.LaneOfKey(key, lanes)
		keys[lane] = append(keys[lane], key)
	}
	return keys
}

// shares splits a set's keys into shares that fit into places. It yields the test for each share's entries.
func (s *Set) shares() iter.Seq[func(entry) bool] {
	return func(yield func(func(entry) bool) bool) {
		n := int64(1 + s.Len/mostKeys)
		for share := range n {
			if !yield(func(e entry) bool { return (e.KeyHash&math.MaxInt64)%n == share }) {
				return
			}
		}
	}
}

// passed reports whether t is of one of the keys, and has a row after its place.
func (p places) passed(t Tally) bool {
	seq, ok := p[t.KeyHash]
	return ok && t.Seq > seq
}

// Neither the ready table nor the done table has an index on keys. So a search that only leads to a note ends after so many rows.
const (
	mostReady = 200_000
	mostDone  = 1_000_000
)

// mostPerID replaces both bounds for each published message that a replay names by its id. The replay itself
// takes a lookup, and its note must not make it read the archive.
const mostPerID = 200

// errTooMany ends a search at one of its bounds.
var errTooMany = errors.New("too many rows")

// tallyDone passes tallies of the matching rows with from <= done_at < until to visit. A key may have several.
// It examines up to about most rows. Unless wanted is nil, it may skip other keys, and it ends once visit has deleted the last one.
func (s *Source) tallyDone(ctx context.Context, f dialect.Filter, wanted places, from, until int64, most int, visit func(Tally)) error {
	var keys []int64
	if len(wanted) <= Step {
		keys = slices.Collect(maps.Keys(wanted))
	}
	for from < until && (wanted == nil || len(wanted) > 0) {
		if most <= 0 {
			return errTooMany
		}
		err := s.try(ctx, &s.reads, min(s.Window, most), func(n int) error {
			edge, err := s.tables.DoneEdge(ctx, dialect.Cursor{DoneAt: from, Until: until}, n)
			if err != nil {
				return err
			}
			list, err := s.tables.TallyDone(ctx, f, keys, from, edge)
			if err != nil {
				return err
			}
			visitAll(list, visit)
			from = edge
			most -= n
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// tallyWaiting passes tallies of the keys' ready and parked rows to visit. It skips
// a tally that has no row after its key's place. It examines up to about most ready rows.
func (s *Source) tallyWaiting(ctx context.Context, keys places, most int, visit func(Tally)) error {
	ifPassed := func(t Tally) {
		if keys.passed(t) {
			visit(t)
		}
	}
	byLane := keys.byLane(s.lanes)
	left := most
	for _, lane := range slices.Sorted(maps.Keys(byLane)) {
		first := int64(math.MaxInt64)
		for _, key := range byLane[lane] {
			first = min(first, keys[key])
		}
		read, err := s.tallyReady(ctx, lane, first, left, ifPassed)
		if err != nil {
			return err
		}
		left -= read
	}
	if err := s.tallyParked(ctx, byLane, ifPassed); err != nil {
		return err
	}
	if left <= 0 {
		return errTooMany
	}
	return nil
}

// tallyParked passes tallies of the keys' parked rows to visit, and perhaps of others. It skips scheduled rows.
//
// With old statistics, a server reads a whole lane for a list of keys. So if a lane needs several lists, one pass replaces them all.
func (s *Source) tallyParked(ctx context.Context, byLane map[int][]int64, visit func(Tally)) error {
	if !slices.ContainsFunc(slices.Collect(maps.Values(byLane)), func(keys []int64) bool { return len(keys) > Step }) {
		return s.lookUpParked(ctx, byLane, visit)
	}
	return s.pages(ctx, Row{}, func(last Row, n int) ([]Row, error) {
		return s.tables.Parked(ctx, placedStates, last.Pos, n)
	}, func(page []Row) error {
		for i := range page {
			r := &page[i]
			visit(Tally{KeyHash: r.KeyHash, Seq: r.Seq, Followers: sqlstore.Bit(r.State == dialect.Held)})
		}
		return nil
	})
}

func (s *Source) lookUpParked(ctx context.Context, byLane map[int][]int64, visit func(Tally)) error {
	for _, lane := range slices.Sorted(maps.Keys(byLane)) {
		err := inParts(ctx, s, &s.lookups, byLane[lane], func(part []int64) error {
			list, err := s.tables.TallyParked(ctx, lane, part)
			if err == nil {
				visitAll(list, visit)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// tallyReady passes up to about most ready rows of a lane to visit, and returns their number.
func (s *Source) tallyReady(ctx context.Context, lane int, after int64, most int, visit func(Tally)) (read int, err error) {
	for more := true; more && read < most; {
		var page []Tally
		err = s.try(ctx, &s.reads, min(pageRows, most-read), func(n int) (err error) {
			page, err = s.tables.TallyReady(ctx, lane, after, n)
			more = len(page) == n
			return err
		})
		if err != nil || len(page) == 0 {
			break
		}
		visitAll(page, visit)
		read += len(page)
		after = page[len(page)-1].Seq
	}
	return read, err
}

func visitAll(list []Tally, visit func(Tally)) {
	for _, t := range list {
		visit(t)
	}
}
