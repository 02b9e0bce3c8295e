package sqlserver

import (
	"encoding/hex"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// filters returns the engine's conditions for operators' filters.
func (s *store) filters() sqlstore.Filters {
	return sqlstore.Filters{Lanes: s.tables.Lanes, Match: match, NotErased: sqlstore.Condition{Text: notErased}, Older: older, FirstShelf: firstShelf, Reasons: reasons}
}

// older implements [sqlstore.Filters.Older].
func older(w *sqlstore.Where, column string, age time.Duration) {
	w.Add(column+" <= "+fromNow("?"), -sqlstore.Micros(age))
}

// match implements [sqlstore.Filters.Match].
func match(w *sqlstore.Where, column string, value any) {
	switch v := value.(type) {
	case [][16]byte:
		ids := make([]entry, len(v))
		for i, id := range v {
			ids[i].ID = hex.EncodeToString(id[:])
		}
		w.Add(column+` IN (SELECT CONVERT(binary(16), i.id, 2) FROM OPENJSON(?) WITH (id varchar(32) '$.i') AS i)`, asJSON(ids))
	case []string:
		w.Add(statesText(v))
	case int:
		w.Add(column+" = ?", number(v))
	case int64:
		w.Add(column+" = ?", v)
	case string:
		switch {
		case column != "d.outcome":
			column = strings.Replace(column, "key", quote("key"), 1)
			w.Add(column+" = ? AND DATALENGTH("+column+") = DATALENGTH(?)", []byte(v))
		case v == dialect.Published: // use literals, as for states
			w.Add("d.outcome = 'published'")
		default:
			w.Add("d.outcome = 'discarded'")
		}
	}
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
