package track

import "time"

const (
	// strangeLeads is how often a group must get ahead to show a stranger. A failover accounts for one time, and
	// its late acknowledgements for another.
	strangeLeads = 3
	leadsApart   = 2 * time.Second // leads that are closer together count as one
	leadsKept    = time.Hour       // a longer gap starts the count anew
)

// Leads counts how often a group gets ahead of the consumer's position. The consumer's own instances move the
// position before they acknowledge, so a group that keeps doing that has a stranger in it. The zero value is ready to use.
type Leads struct {
	count  int
	offset string
	last   time.Time
}

// Add notes that the group has acknowledged an offset beyond the position, and reports whether that shows a
// stranger. Ask the broker first and the database second.
func (l *Leads) Add(offset string) bool {
	if offset == l.offset || time.Since(l.last) < leadsApart {
		return false
	}
	if time.Since(l.last) > leadsKept {
		l.count = 0
	}
	l.count++
	l.offset, l.last = offset, time.Now()
	return l.count >= strangeLeads
}

// Reset forgets the leads. Call it when the position has gone back, because that explains a lead.
func (l *Leads) Reset() { *l = Leads{} }
