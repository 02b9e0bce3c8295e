package mysql

import (
	"encoding/hex"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// filtered is a statement with a slot for a filter's conditions. It is split before names
// are filled in, so a name cannot be mistaken for the slot.
type filtered struct{ head, tail string }

// with renders the statement with f's conditions.
func (q filtered) with(f *sqlstore.Where) string {
	var b strings.Builder
	b.WriteString(q.head)
	for _, c := range f.List {
		b.WriteString("\n      AND " + c.Text)
	}
	b.WriteString(q.tail)
	return b.String()
}

// content returns the conditions on content columns.
func (s *store) content(filter dialect.Filter, table string) sqlstore.Where {
	f := sqlstore.Where{All: filter.All}
	add := func(text string, args ...any) { f.Add(table+"."+text, args...) }
	if len(filter.IDs) > 0 {
		// Literals use the index on id, and their number is unlimited.
		ids := make([]string, len(filter.IDs))
		for i, id := range filter.IDs {
			ids[i] = "x'" + hex.EncodeToString(id[:]) + "'"
		}
		add("id IN (" + strings.Join(ids, ", ") + ")")
	}
	if filter.Key.Valid {
		// Lane and hash let the query use parked_key.
		hash := dialect.KeyHash(filter.Key.V)
		add("lane = ?", dialect.LaneOfKey(hash, s.tables.Lanes))
		add("key_hash = ?", hash)
		add(quote("key")+" = ?", []byte(filter.Key.V))
	}
	if filter.Topic != "" {
		add("topic = ?", []byte(filter.Topic))
	}
	if filter.Type != "" {
		add("type = ?", []byte(filter.Type))
	}
	return f
}

// parkedFilter returns the conditions on parked messages. It ignores the time bounds.
func (s *store) parkedFilter(filter dialect.Filter) sqlstore.Where {
	f := s.content(filter, "p")
	if len(filter.States) > 0 {
		args := make([]any, len(filter.States))
		for i, state := range filter.States {
			args[i] = []byte(state)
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
		f.Add("d.outcome = ?", []byte(filter.Outcome))
	}
	return f.Narrow(notErased)
}
