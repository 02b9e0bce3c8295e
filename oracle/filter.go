package oracle

import (
	"slices"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// filtered is a statement with a slot for a filter's conditions. It is split before names
// are filled in, so a name cannot be mistaken for the slot.
type filtered struct {
	head  string
	binds int      // of head
	tail  []string // between its binds
}

// with renders the statement with f's conditions.
func (q filtered) with(f *sqlstore.Where) string {
	var b strings.Builder
	b.WriteString(q.head)
	n := q.binds
	for _, c := range f.List {
		var text string
		text, n = number(c.Text, n)
		b.WriteString("\n    AND " + text)
	}
	for i, part := range q.tail {
		if i > 0 {
			n++
			b.WriteString(":" + strconv.Itoa(n))
		}
		b.WriteString(part)
	}
	return b.String()
}

// content returns the conditions on content columns.
func (s *store) content(filter dialect.Filter, table string) sqlstore.Where {
	f := sqlstore.Where{All: filter.All}
	if len(filter.IDs) > 0 {
		var lists []string
		var args []any
		for ids := range slices.Chunk(filter.IDs, mostInList) {
			lists = append(lists, table+".id IN (?"+strings.Repeat(", ?", len(ids)-1)+")")
			for i := range ids {
				args = append(args, ids[i][:])
			}
		}
		f.Add("("+strings.Join(lists, " OR ")+")", args...)
	}
	if filter.Key.Valid {
		// Lane and hash let the query use parked_key.
		hash := dialect.KeyHash(filter.Key.V)
		f.Add(table+".lane = ?", dialect.LaneOfKey(hash, s.tables.Lanes))
		f.Add(table+".key_hash = ?", hash)
		if filter.Key.V == "" {
			f.Add(table + ".key IS NULL") // an empty string is NULL
		} else {
			f.Add(table+".key = ?", raw(filter.Key.V))
		}
	}
	if filter.Topic != "" {
		f.Add(table+".topic = ?", raw(filter.Topic))
	}
	if filter.Type != "" {
		f.Add(table+".type = ?", raw(filter.Type))
	}
	return f
}

// parkedFilter returns the conditions on parked messages. It ignores the time bounds.
func (s *store) parkedFilter(filter dialect.Filter) sqlstore.Where {
	f := s.content(filter, "p")
	if len(filter.States) > 0 {
		args := make([]any, len(filter.States))
		for i, state := range filter.States {
			// An unknown state becomes -1, which matches nothing.
			args[i] = slices.Index(states[:], state)
			if state == "" {
				args[i] = -1
			}
		}
		f.Add("p.state IN (?"+strings.Repeat(", ?", len(args)-1)+")", args...)
	}
	return f
}

// doneFilter returns the conditions on done messages. It ignores states, and leaves the
// time bounds to the cursor.
func (s *store) doneFilter(filter dialect.Filter) sqlstore.Where {
	f := s.content(filter, "d")
	f.All = f.All || filter.DoneWithin > 0 || filter.DoneBefore > 0
	if filter.Outcome != "" {
		f.Add("d.outcome = ?", filter.Outcome)
	}
	return f.Narrow(notErased)
}
