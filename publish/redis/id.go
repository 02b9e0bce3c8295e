package redis

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// An entryID is a place in a stream. No entry needs to be there. The zero value is before all entries.
type entryID struct {
	ms  uint64 // the time in Unix milliseconds, unless the producer has chosen the id
	seq uint64
}

var (
	lastID = entryID{math.MaxUint64, math.MaxUint64}
	// year2000 separates ids that are times from those that producers have counted.
	year2000 = entryID{ms: 946_684_800_000}
)

// parseID returns the id in an answer, or zero.
func parseID(answer any) (id entryID) {
	text, _ := answer.(string)
	ms, seq, _ := strings.Cut(text, "-")
	id.ms, _ = strconv.ParseUint(ms, 10, 64)
	id.seq, _ = strconv.ParseUint(seq, 10, 64)
	return id
}

// startID returns the last id before a time.
func startID(t time.Time) entryID {
	if ms := t.UnixMilli(); ms > 0 {
		return entryID{ms: uint64(ms)}.previous()
	}
	return entryID{}
}

// endID returns the last id in the millisecond of a time.
func endID(t time.Time) entryID { return startID(t.Add(time.Millisecond)) }

// isTime reports whether id looks like the time of an entry. Producers may choose lower and higher numbers.
func (id entryID) isTime() bool {
	tomorrow := startID(time.Now().AddDate(0, 0, 1))
	return year2000.before(id) && id.before(tomorrow)
}

// time returns the time in id, or zero.
func (id entryID) time() time.Time {
	if !id.isTime() {
		return time.Time{}
	}
	return time.UnixMilli(int64(id.ms)) //nolint:gosec // it is before tomorrow
}

// isAfter reports whether id is a time, and later than t.
func (id entryID) isAfter(t time.Time) bool { return id.isTime() && endID(t).before(id) }

// isStart reports whether [startID] may have returned id.
func (id entryID) isStart() bool { return id == entryID{} || id.seq == math.MaxUint64 }

func (id entryID) String() string {
	return strconv.FormatUint(id.ms, 10) + "-" + strconv.FormatUint(id.seq, 10)
}

func (id entryID) before(other entryID) bool {
	if id.ms != other.ms {
		return id.ms < other.ms
	}
	return id.seq < other.seq
}

func (id entryID) next() entryID {
	if id.seq == math.MaxUint64 {
		return entryID{id.ms + 1, 0}
	}
	return entryID{id.ms, id.seq + 1}
}

func (id entryID) previous() entryID {
	if id.seq == 0 {
		return entryID{id.ms - 1, math.MaxUint64}
	}
	return entryID{id.ms, id.seq - 1}
}

func earlier(a, b entryID) entryID {
	if a.before(b) {
		return a
	}
	return b
}

func later(a, b entryID) entryID {
	if a.before(b) {
		return b
	}
	return a
}

// halfway returns an id from a on and before b.
func halfway(a, b entryID) entryID {
	if a.ms == b.ms {
		return entryID{a.ms, a.seq + (b.seq-a.seq)/2}
	}
	if a.next().ms == b.ms {
		return a
	}
	return entryID{a.ms + (b.ms-a.ms)/2, math.MaxUint64}
}
