package oracle

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// filtered is a statement with a slot for a filter's conditions. It is split before names
// are filled in, so a name cannot be mistaken for the slot.
type filtered struct {
	head     string
	headByID string   // see [sqlstore.Hints]
	binds    int      // the number of binds in head
	tail     []string // the text after the slot, split at its binds
}

// with renders the statement with f's conditions.
func (q filtered) with(f *sqlstore.Where) string {
	var b strings.Builder
	if f.ByID {
		q.head = q.headByID
	}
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

// filters returns the engine's conditions for operators' filters.
func (s *store) filters() sqlstore.Filters {
	return sqlstore.Filters{
		Lanes: s.tables.Lanes, Match: match, NotErased: sqlstore.Condition{Text: notErased},
		Older:      func(w *sqlstore.Where, column string, age time.Duration) { w.Add(column+" <= "+ago, micros(age)) },
		FirstShelf: firstShelf, Reasons: reasons, Retry: strconv.Itoa(retry),
	}
}

// match implements [sqlstore.Filters.Match].
func match(w *sqlstore.Where, column string, value any) {
	switch v := value.(type) {
	case [][16]byte:
		var lists []string
		var args []any
		for ids := range slices.Chunk(v, mostInList) {
			lists = append(lists, column+" IN ("+sqlstore.Marks(len(ids))+")")
			for i := range ids {
				args = append(args, ids[i][:])
			}
		}
		w.Add("("+strings.Join(lists, " OR ")+")", args...)
	case []string:
		args := make([]any, len(v))
		for i, state := range v {
			// An unknown state becomes -1, which matches nothing.
			args[i] = slices.Index(states[:], state)
			if state == "" {
				args[i] = -1
			}
		}
		w.Add(column+" IN ("+sqlstore.Marks(len(args))+")", args...)
	case string:
		switch {
		case column == "d.outcome":
			w.Add(column+" = ?", v)
		case v == "":
			w.Add(column + " IS NULL") // an empty string is NULL
		default:
			w.Add(column+" = ?", raw(v))
		}
	default:
		w.Add(column+" = ?", v)
	}
}
