package sqlserver

import (
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// filtered is a statement with a slot for a filter's conditions. It is split before names
// are filled in, so a name cannot be mistaken for the slot.
type filtered struct{ head, tail string }

// with renders the statement with f's conditions, whose parameters follow the
// statement's own.
func (q filtered) with(f *sqlstore.Where, own int) string {
	var b strings.Builder
	b.WriteString(q.head)
	for _, c := range f.List {
		text := c.Text
		if len(c.Args) > 0 {
			own++
			text = strings.ReplaceAll(text, "@p", fmt.Sprint("@p", own))
		}
		b.WriteString("\n      AND " + text)
	}
	b.WriteString(q.tail)
	return b.String()
}

// content returns the conditions on content columns.
func (s *store) content(filter dialect.Filter, table string) sqlstore.Where {
	f := sqlstore.Where{All: filter.All}
	add := func(text string, arg any) {
		f.Add(strings.ReplaceAll(text, "{t}", table), arg)
	}
	if len(filter.IDs) > 0 {
		ids := make([]entry, len(filter.IDs))
		for i, id := range filter.IDs {
			ids[i].ID = hex.EncodeToString(id[:])
		}
		add(`{t}.id IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(@p) WITH (id varchar(32) '$.i') AS i)`, asJSON(ids))
	}
	if filter.Key.Valid {
		// Lane and hash let the query use parked_key.
		hash := dialect.KeyHash(filter.Key.V)
		add(`{t}.lane = @p`, number(dialect.LaneOfKey(hash, s.tables.Lanes)))
		add(`{t}.key_hash = @p`, hash)
		add(`{t}.[key] = @p AND DATALENGTH({t}.[key]) = DATALENGTH(@p)`, []byte(filter.Key.V))
	}
	if filter.Topic != "" {
		add(`{t}.topic = @p AND DATALENGTH({t}.topic) = DATALENGTH(@p)`, []byte(filter.Topic))
	}
	if filter.Type != "" {
		add(`{t}.type = @p AND DATALENGTH({t}.type) = DATALENGTH(@p)`, []byte(filter.Type))
	}
	return f
}

// parkedFilter returns the conditions on parked messages. It ignores the time bounds.
func (s *store) parkedFilter(filter dialect.Filter) sqlstore.Where {
	f := s.content(filter, "p")
	if len(filter.States) > 0 {
		f.Add(statesText(filter.States))
	}
	return f
}

// statesText returns the condition on the state. Literals avoid a collation conflict. An
// unknown state matches nothing.
func statesText(states []string) string {
	var list []string
	for _, state := range states {
		switch state {
		case dialect.Scheduled, dialect.Retry, dialect.Held, dialect.Dead:
			list = append(list, "'"+state+"'")
		}
	}
	if len(list) == 0 {
		return "1 = 0"
	}
	return "p.state IN (" + strings.Join(list, ", ") + ")"
}

// doneFilter returns the conditions on done messages. It ignores states, and leaves the
// time bounds to the cursor.
func (s *store) doneFilter(filter dialect.Filter) sqlstore.Where {
	f := s.content(filter, "d")
	f.All = f.All || filter.DoneWithin > 0 || filter.DoneBefore > 0
	switch filter.Outcome { // in literals, like states
	case "":
	case dialect.Published:
		f.Add("d.outcome = 'published'")
	default:
		f.Add("d.outcome = 'discarded'")
	}
	return f.Narrow(notErased)
}
