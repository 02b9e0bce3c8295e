package postgres

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlkey"
)

// filtered is a statement with a slot for a filter's conditions. It is split before names
// are filled in, so a name cannot be mistaken for the slot.
type filtered struct{ head, tail string }

func split(text string, expand func(string) string) filtered {
	head, tail, _ := strings.Cut(text, "{filter}")
	return filtered{expand(head), expand(tail)}
}

// with renders the statement with f's conditions, whose parameters follow the
// statement's own.
func (q filtered) with(f *sqlstore.Where, own int) string {
	var b strings.Builder
	b.WriteString(q.head)
	for _, c := range f.List {
		own++
		fmt.Fprintf(&b, "\n      AND "+c.Text, own)
	}
	b.WriteString(q.tail)
	return b.String()
}

// The conditions. Each takes one parameter.
const (
	byIDs     = "id = ANY ($%d::text[]::uuid[])"
	byLane    = "lane = $%d::int"
	byKeyHash = "key_hash = $%d::bigint"
	byKey     = "key = $%d::text"
	byTopic   = "topic = $%d::text"
	byType    = "type = $%d::text"
	byStates  = "state = ANY ($%d::text[])"
	byOutcome = "outcome = $%d::text"
	notErased = "headers <> $%d::text"
)

// content returns the conditions on content columns.
func (s *store) content(filter dialect.Filter, table string) sqlstore.Where {
	f := sqlstore.Where{All: filter.All}
	add := func(text string, arg any) { f.Add(table+"."+text, arg) }
	if len(filter.IDs) > 0 {
		ids := make([]string, len(filter.IDs))
		for i, id := range filter.IDs {
			ids[i] = uuidText(id)
		}
		add(byIDs, ids)
	}
	if filter.Key.Valid {
		// Lane and hash let the query use parked_key.
		hash := dialect.KeyHash(filter.Key.V)
		add(byLane, dialect.LaneOfKey(hash, s.tables.Lanes))
		add(byKeyHash, hash)
		add(byKey, filter.Key.V)
	}
	if filter.Topic != "" {
		add(byTopic, filter.Topic)
	}
	if filter.Type != "" {
		add(byType, filter.Type)
	}
	return f
}

// parkedFilter returns the conditions on parked messages. It ignores the time bounds.
func (s *store) parkedFilter(filter dialect.Filter) sqlstore.Where {
	f := s.content(filter, "p")
	if len(filter.States) > 0 {
		f.Add("p."+byStates, filter.States)
	}
	return f
}

// doneFilter returns the conditions on done messages. It ignores states, and leaves the
// time bounds to the cursor.
func (s *store) doneFilter(filter dialect.Filter) sqlstore.Where {
	f := s.content(filter, "d")
	f.All = f.All || filter.DoneWithin > 0 || filter.DoneBefore > 0
	if filter.Outcome != "" {
		f.Add("d."+byOutcome, filter.Outcome)
	}
	return f.Narrow(notErased, sqlkey.Erased)
}
