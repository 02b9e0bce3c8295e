package selection

import (
	"cmp"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/spool"
)

// Counts describes the messages of a set.
type Counts struct {
	Len    int
	States map[string]int
	// IDs lists the messages, unless they are more than [Step].
	IDs [][16]byte
	// Delayed counts the discarded messages that are not due yet. Undated counts those that were discarded
	// while scheduled, by a release that kept no due time.
	Delayed, Undated int
	// CameDue counts the discarded scheduled messages with a key whose due time has passed.
	CameDue int
	// Unpaused counts the messages of a replay that no pause covers. A pause of a destination does not
	// count, because only relays know a message's destination.
	Unpaused int
	// Losses counts the notices of a loss.
	Losses int
	// OtherParts counts the parts of oversized messages that a discard takes although they do not match its filter.
	OtherParts int
	// Final counts the messages that no edit can help.
	Final int
	// Lacked counts the done messages that their recipients have not got.
	Lacked int
	// Types counts the messages of a replay with new ids.
	Types Types
	// Spared counts the messages that match the filter, but are not in the set.
	Spared Spared
}

// Types counts messages by their type. Those beyond the first [mostTypes] types count under "".
type Types map[string]int

const mostTypes = 50

func (t Types) add(name string) {
	if _, known := t[name]; !known && len(t) >= mostTypes {
		name = ""
	}
	t[name]++
}

// Spared counts messages by the reason for leaving them out.
type Spared struct {
	// Losses counts the notices that the filter does not name.
	Losses int
	// Expired counts what an undo would send too late, and Overtaken what may arrive behind a newer message of its key.
	Expired, Overtaken int
	// Erased and Final count what no requeue can help; see frozen.Letter.
	Erased, Final int
}

// A Set holds selected messages, in the order in which a command changes them.
type Set struct {
	Counts
	// Begun is the database's time at which waiting messages were selected.
	Begun time.Time

	entries *spool.Spool[entry]
	limit   int // 0 means none
	added   int
	reorder bool           // of a requeue
	rules   []control.Rule // for Unpaused
	keys    places         // a replay's keys, without seqs, or nil if they are more than Step
}

// An entry names a selected message.
type entry struct {
	Rank rank
	ID   [16]byte
	// These are as in the selected row.
	KeyHash, Seq, Created, At int64

	State            int8 // an index of states
	Delayed, Undated bool
	CameDue          bool
	Paused, Loss     bool
	Placed           bool // it has a place in a key
	Lacked           bool // it is done, but its recipients have not got it
	Undecodable      bool
	Final            bool // see [frozen.Letter]

	Type string // only in a replay with new ids
}

// A rank orders entries.
type rank [2]int64

func (r rank) compare(other rank) int { return slices.Compare(r[:], other[:]) }

var states = append(control.WaitingStates(), dialect.Published, dialect.Discarded, dialect.Expired)

// errEnough ends a listing early.
var errEnough = errors.New("enough rows")

// stopped returns the error of a listing that may have ended early.
func stopped(err error) error {
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// collect returns the first limit messages (0 means all) of those that fill adds. A negative limit selects none.
func collect(limit int, fill func(*Set) error) (*Set, error) {
	set := &Set{limit: limit}
	set.entries = spool.New(func(a, b entry) int { return cmp.Or(a.Rank.compare(b.Rank), compareIDs(a.ID, b.ID)) })
	if limit < 0 {
		return set, nil
	}
	err := stopped(fill(set))
	if err == nil {
		err = set.count()
	}
	if err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return set, nil
}

// add adds a row. A message that is added twice with the same rank counts once.
func (s *Set) add(r *Row, at rank) { s.addEntry(s.entryOf(r, at)) }

func (s *Set) addEntry(e entry) {
	s.entries.Add(e)
	s.added++
}

func (s *Set) entryOf(r *Row, at rank) entry {
	e := entry{Rank: at, ID: r.ID, Seq: r.Seq, Created: r.Created, At: r.At, State: int8(slices.Index(states, r.State))} //nolint:gosec // there are few states
	e.KeyHash = r.KeyHash
	e.Placed = r.Key.Valid && r.Seq != 0
	e.Loss, e.Final, e.Undecodable, e.Lacked = r.Loss, r.Letter.Final, r.Undecodable, r.Dropped()
	if r.State == dialect.Discarded && r.Seq == 0 && !r.Loss {
		e.Delayed = r.Due > r.Now
		e.CameDue = r.Key.Valid && r.Due != 0 && !e.Delayed
		e.Undated = r.Due == 0 && r.Unmarked == ""
	}
	e.Paused = paused(r, s.rules)
	return e
}

// noteKey adds a row's key to keys.
func (s *Set) noteKey(r *Row) {
	if s.keys == nil || !r.Key.Valid {
		return
	}
	s.keys[r.KeyHash], s.keys[dialect.KeyHash(r.Key.V)] = 0, 0 // a copy gets the right hash, even if the row has a wrong one
	if len(s.keys) > Step {
		s.keys = nil
	}
}

// full reports whether the set has reached its limit.
func (s *Set) full() bool { return s.limit > 0 && s.added >= s.limit }

func (s *Set) count() error {
	s.States, s.Types = make(map[string]int), make(Types)
	return s.each(func(e entry) {
		s.Len++
		if s.Len <= Step {
			s.IDs = append(s.IDs, e.ID)
		} else {
			s.IDs = nil
		}
		s.States[states[e.State]]++
		if e.Type != "" {
			s.Types.add(e.Type)
		}
		if e.Lacked {
			s.Lacked++
		}
		if e.Final {
			s.Final++
		}
		if e.Delayed {
			s.Delayed++
		}
		if e.CameDue {
			s.CameDue++
		}
		if e.Undated {
			s.Undated++
		}
		if e.Loss {
			s.Losses++
		}
		if !e.Paused {
			s.Unpaused++
		}
	})
}

// each calls visit for the entries up to the limit.
func (s *Set) each(visit func(entry)) error {
	for step, err := range s.steps() {
		if err != nil {
			return err
		}
		for _, e := range step {
			visit(e)
		}
	}
	return nil
}

// steps yields the entries up to the limit, [Step] at a time.
func (s *Set) steps() iter.Seq2[[]entry, error] {
	return func(yield func([]entry, error) bool) {
		var step []entry
		total := 0
		for e, err := range s.entries.All() {
			if err != nil {
				yield(nil, err)
				return
			}
			step = append(step, e)
			total++
			if total == s.limit {
				break
			}
			if len(step) == Step {
				if !yield(step, nil) {
					return
				}
				step = nil
			}
		}
		if len(step) > 0 {
			yield(step, nil)
		}
	}
}

// Close frees the set's entries.
func (s *Set) Close() error { return s.entries.Close() }
