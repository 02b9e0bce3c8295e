// Package delivery compares the messages that producers wrote with those that arrived.
package delivery

import "fmt"

// Fate says whether a message must arrive.
type Fate int

// These are the fates of a message.
const (
	Committed  Fate = iota // it must arrive
	RolledBack             // it must not; also for a message refused before anything was written
	InDoubt                // it may arrive or not, as after a commit with an unknown outcome
	Withdrawn              // it was committed and must not arrive, as after a cancel
)

// A Message is what its producer knows.
type Message[ID comparable] struct {
	ID       ID
	Key      string
	Keyed    bool  // a message without a key has no order
	Revision int64 // its position among its key's messages
	Content  any   // comparable
	Fate     Fate
}

// String describes the message in a finding.
func (m *Message[ID]) String() string {
	if !m.Keyed {
		return fmt.Sprint(m.ID)
	}
	return fmt.Sprintf("%v (key %.40q, revision %d)", m.ID, m.Key, m.Revision)
}

// An Arrival is one delivery of a message.
type Arrival[ID comparable] struct {
	ID      ID
	Content any
	// Round tells deliveries apart that do not repeat each other, such as replays.
	Round int64
	// Seq must rise with the revisions of a key, unless it is 0.
	Seq int64
	// Where locates the arrival in a finding. It is printed with %v.
	Where any
}

// A History is the evidence of a run.
type History[ID comparable] struct {
	Written []Message[ID] // each id once
	Arrived []Arrival[ID] // in order
	// MayRepeat is how many repeats of each message the faults explain.
	MayRepeat map[ID]int
	// MayTie allows two messages of a key to have the same revision.
	MayTie bool
}

// A Verdict is the result of [History.Check].
type Verdict struct {
	Findings
	// Recovered counts the messages in doubt that arrived. Explained counts the repeats that faults
	// explain. Both are allowed.
	Recovered, Explained int
}

// Check finds the messages that break a promise. Only a message's first arrival must be in order.
func (h History[ID]) Check() Verdict {
	type round struct {
		id ID
		n  int64
	}
	type position struct{ revision, seq int64 }
	var (
		v       = Verdict{Findings: Findings{}}
		written = make(map[ID]*Message[ID], len(h.Written))
		rounds  = make(map[round]bool, len(h.Arrived))
		repeats = make(map[ID]int, len(h.Arrived)) // has an entry for each message that arrived
		newest  = make(map[string]position)        // by key
	)
	for i := range h.Written {
		written[h.Written[i].ID] = &h.Written[i]
	}
	for _, a := range h.Arrived {
		n, again := repeats[a.ID]
		if rounds[round{a.ID, a.Round}] {
			n++
		}
		repeats[a.ID], rounds[round{a.ID, a.Round}] = n, true
		m := written[a.ID]
		if kind, why := m.objection(); kind != "" {
			if !again {
				v.Add(kind, "%v %s and arrived (%v)", a.ID, why, a.Where)
			}
			continue
		}
		if a.Content != m.Content {
			v.Add(Altered, "%s is not what was enqueued (%v)", m, a.Where)
		}
		if again {
			continue
		}
		if m.Fate == InDoubt {
			v.Recovered++
		}
		if !m.Keyed {
			continue
		}
		last, some := newest[m.Key]
		if some && (m.Revision < last.revision || m.Revision == last.revision && !h.MayTie) {
			v.Add(OutOfOrder, "%s came after revision %d (%v)", m, last.revision, a.Where)
		} else if a.Seq != 0 && a.Seq <= last.seq {
			v.Add(OutOfOrder, "%s has seq %d and came after seq %d (%v)", m, a.Seq, last.seq, a.Where)
		}
		newest[m.Key] = position{max(last.revision, m.Revision), max(last.seq, a.Seq)}
	}
	for i := range h.Written {
		m := &h.Written[i]
		switch n, arrived := repeats[m.ID]; {
		case !arrived && m.Fate == Committed:
			v.Add(Lost, "%s was committed and never arrived", m)
		case n > h.MayRepeat[m.ID]:
			v.Add(Repeated, "%s was repeated %d times, %d more than faults explain", m, n, n-h.MayRepeat[m.ID])
		default:
			v.Explained += n
		}
	}
	return v
}

// objection says why the message must not arrive, if so. A nil message was never written.
func (m *Message[ID]) objection() (kind Kind, why string) {
	switch {
	case m == nil:
		return Unexpected, "was never committed"
	case m.Fate == RolledBack:
		return Unexpected, "was rolled back"
	case m.Fate == Withdrawn:
		return Forbidden, "was canceled, discarded, expired or held"
	}
	return "", ""
}
