package mysql

import (
	"encoding/hex"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// filters returns the engine's conditions for operators' filters.
func (s *store) filters() sqlstore.Filters {
	return sqlstore.Filters{Lanes: s.tables.Lanes, Match: match, NotErased: sqlstore.Condition{Text: notErased}, Older: older, FirstShelf: firstShelf, Reasons: reasons}
}

// older implements [sqlstore.Filters.Older].
func older(w *sqlstore.Where, column string, age time.Duration) {
	w.Add(column+" <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND", sqlstore.Micros(age))
}

// match implements [sqlstore.Filters.Match].
func match(w *sqlstore.Where, column string, value any) {
	switch v := value.(type) {
	case [][16]byte:
		// Literals use the index on id, and their number is unlimited.
		ids := make([]string, len(v))
		for i, id := range v {
			ids[i] = "x'" + hex.EncodeToString(id[:]) + "'"
		}
		w.Add(column + " IN (" + strings.Join(ids, ", ") + ")")
	case []string:
		args := make([]any, len(v))
		for i, state := range v {
			args[i] = []byte(state)
		}
		w.Add(column+" IN ("+sqlstore.Marks(len(args))+")", args...)
	case string:
		w.Add(strings.Replace(column, "key", quote("key"), 1)+" = ?", []byte(v))
	default:
		w.Add(column+" = ?", v)
	}
}
