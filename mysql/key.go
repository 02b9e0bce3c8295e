package mysql

import (
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlkey"
)

const (
	erased = `x'` + sqlkey.ErasedHex + `'`
	// notErased is the condition that a row's content has not been erased.
	notErased = `headers <> ` + erased
)

// Keys implements [optional.KeySearcher].
func (s *store) Keys() optional.Keys {
	const primary = " FORCE INDEX (PRIMARY)"
	return optional.Keys{
		Expand: s.name, Classify: engine{}.Classify, Read: read, Write: write, LockLane: s.lockLane,
		ID: "t.id", Key: "t.{key}", State: "t.state",
		Now:    "UTC_TIMESTAMP(6)",
		Micros: func(time string) string { return "TIMESTAMPDIFF(MICROSECOND, " + epoch + ", " + time + ")" },
		Time:   func(mark string) string { return epoch + " + INTERVAL " + mark + " MICROSECOND" },
		Limit:  "SELECT %s LIMIT %d",
		After:  map[dialect.Table]string{dialect.ReadyTable: primary, dialect.ParkedTable: primary, dialect.DoneTable: primary},
		Erase:  `payload = NULL, headers = ` + erased + `, reason = ` + erased, NotErased: notErased,
	}
}
