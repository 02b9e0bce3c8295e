package redis

import (
	"net/url"
	"strconv"

	"github.com/outbox-suite/outbox/internal/handling/position"
)

// unknown stands for a number that Redis does not show.
const unknown = -1

// A mark is a position in a stream.
type mark struct {
	id entryID
	// count is how many entries were ever added up to id, or unknown. Ids have gaps, so only the
	// count shows whether a trim has stopped at the mark or has gone beyond it.
	count int64
	// hash is that of the entry at id, if it is known.
	hash string
	// peak and peakCount are the id and the count from before a rewind.
	peak      entryID
	peakCount int64
	// reread is the id up to which an operator has told the consumer to read what another program has passed.
	reread entryID
}

// markOf returns the mark in a position.
func markOf(p position.Position) mark {
	note, _ := url.ParseQuery(p.Note)
	m := mark{id: parseID(p.Offset), count: parseCount(note.Get("count")), hash: note.Get("entry"), reread: parseID(note.Get("reread"))}
	if note.Has("peak") {
		m.peak = parseID(note.Get("peak"))
		m.peakCount = parseCount(note.Get("peakcount"))
	}
	return m
}

func parseCount(text string) int64 {
	count, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return unknown
	}
	return count
}

// serverOf returns the server that [mark.note] has put in a position.
func serverOf(p position.Position) string {
	note, _ := url.ParseQuery(p.Note)
	return note.Get("server")
}

// note returns what a position holds besides the id.
func (m mark) note(server string) string {
	note := url.Values{"count": {strconv.FormatInt(m.count, 10)}, "entry": {m.hash}, "server": {server}}
	if m.peak != (entryID{}) {
		note.Set("peak", m.peak.String())
		note.Set("peakcount", strconv.FormatInt(m.peakCount, 10))
	}
	if m.reread != (entryID{}) {
		note.Set("reread", m.reread.String())
	}
	return note.Encode()
}

// furthest returns how far the consumer has ever got. Only later entries can be lost.
func (m mark) furthest() mark {
	if m.id.before(m.peak) {
		return mark{id: m.peak, count: max(m.count, m.peakCount)}
	}
	return m
}

// past returns the mark at the end of entries, which must follow m.
func (m mark) past(entries []record) mark {
	last := &entries[len(entries)-1]
	m.id = last.id
	m.hash = last.hash()
	if m.count != unknown {
		m.count += int64(len(entries))
	}
	return m
}
