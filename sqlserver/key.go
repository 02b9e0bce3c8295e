package sqlserver

import (
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlkey"
)

const (
	erased = `0x` + sqlkey.ErasedHex
	// notErased is the condition that a row's content has not been erased.
	notErased = `headers <> ` + erased
)

// Keys implements [optional.KeySearcher]. Without READ_COMMITTED_SNAPSHOT, a search waits for rows that others have locked,
// because it must not skip any.
func (s *store) Keys() optional.Keys {
	const clustered = " WITH (INDEX (1))"
	return optional.Keys{
		Expand: s.name, Classify: engine{}.Classify, Read: read, Write: write, LockLane: s.lockLane,
		Mark: "@p", As: "AS ", ID: "t.id", Key: "t.[key]", State: "t.state",
		Now: now, Micros: micros1970, Time: since, Limit: "SELECT TOP (%[2]d) %[1]s",
		After: map[dialect.Table]string{dialect.ReadyTable: clustered, dialect.ParkedTable: clustered, dialect.DoneTable: clustered},
		Erase: `payload = NULL, headers = ` + erased + `, reason = ` + erased, NotErased: notErased,
	}
}
