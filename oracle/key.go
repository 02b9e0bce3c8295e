package oracle

import (
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlkey"
)

const (
	erased = `HEXTORAW('` + sqlkey.ErasedHex + `')`
	// notErased is the condition that a row's content has not been erased. The marker of an erased row has six bytes.
	notErased = `(headers IS NULL OR DBMS_LOB.GETLENGTH(headers) <> 6 OR DBMS_LOB.SUBSTR(headers, 6, 1) <> ` + erased + `)`
)

// Keys implements [optional.KeySearcher].
func (s *store) Keys() optional.Keys {
	return optional.Keys{
		Expand: s.name, Classify: engine{}.Classify, Read: read, Write: s.write, LockLane: s.lockLane,
		Mark: ":", ID: "t.id", Key: "t.key",
		State:  "CASE t.state WHEN 1 THEN 'scheduled' WHEN 2 THEN 'retry' WHEN 3 THEN 'held' ELSE 'dead' END",
		Now:    now,
		Micros: func(time string) string { return "{micros " + time + " - " + epoch + "}" },
		Time:   func(mark string) string { return strings.Replace(instant, "?", mark, 1) },
		Limit:  "SELECT %s FETCH FIRST %d ROWS ONLY",
		Before: map[dialect.Table]string{
			dialect.ReadyTable:  "/*+ INDEX(t (lane seq)) */ ",
			dialect.ParkedTable: "/*+ INDEX(t (pos)) */ ",
			dialect.DoneTable:   "/*+ INDEX(t (done_at pos)) */ ",
		},
		Erase: `payload = NULL, payload_empty = 0, headers = ` + erased + `, reason = ` + erased, NotErased: notErased,
	}
}
