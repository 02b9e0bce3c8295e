package oracle

import (
	"bytes"
	"database/sql"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// rowColumns scans the columns that ready and parked rows share. Numbers arrive as text,
// which [sql.Rows.Scan] converts.
func rowColumns(r *dialect.Row) []any {
	return []any{
		&r.Seq, &r.Pos, &r.Attempts, &r.Lane,
		sqlstore.ID(&r.ID),
		textColumn{&r.Topic},
		textColumn{&r.Key.V},
		hashColumn{&r.Message},
		textColumn{&r.Type},
		textColumn{&r.ContentType},
		sqlstore.Time(&r.CreatedAt),
		&r.Revision, &r.Replay,
		sqlstore.Duration(&r.Age),
		headersColumn{&r.Headers},
	}
}

// readyOf scans a row of readySQL, and parkedOf scans parkedColumns.
func readyOf(r *dialect.Row) []any {
	return append(rowColumns(r), &r.Blocked, emptyColumn{&r.Payload}, payloadColumn{&r.Payload})
}

func parkedOf(p *dialect.Parked) []any {
	return append(rowColumns(&p.Row), stateColumn{&p.State}, &p.Blocking, textColumn{&p.Reason},
		sqlstore.NullDuration(&p.DueIn), sqlstore.Time(&p.ParkedAt), emptyColumn{&p.Payload}, payloadColumn{&p.Payload})
}

// textColumn scans text from bytes. NULL is the empty text.
type textColumn struct{ text *string }

// Scan implements [sql.Scanner].
func (c textColumn) Scan(value any) error {
	switch v := value.(type) {
	case nil:
		*c.text = ""
	case []byte:
		*c.text = string(v)
	default:
		return fmt.Errorf("text is a %T, not bytes", value)
	}
	return nil
}

// headersColumn scans headers. NULL means none.
type headersColumn struct{ text *string }

// Scan implements [sql.Scanner].
func (c headersColumn) Scan(value any) error {
	err := textColumn(c).Scan(value)
	if *c.text == "" {
		*c.text = noHeaders
	}
	return err
}

// noHeaders is stored as NULL.
const noHeaders = "{}"

// hashColumn scans a key's hash, which also shows whether there is a key.
type hashColumn struct{ m *dialect.Message }

// Scan implements [sql.Scanner].
func (c hashColumn) Scan(value any) error {
	if err := c.m.KeyHash.Scan(value); err != nil {
		return err
	}
	c.m.Key.Valid = c.m.KeyHash.Valid
	return nil
}

// emptyColumn scans the mark of an empty payload, and comes before payloadColumn.
type emptyColumn struct{ payload *[]byte }

// Scan implements [sql.Scanner].
func (c emptyColumn) Scan(value any) error {
	var empty sql.Null[bool]
	if err := empty.Scan(value); err != nil {
		return err
	}
	*c.payload = nil
	if empty.V {
		*c.payload = []byte{}
	}
	return nil
}

// payloadColumn scans a payload that is neither absent nor empty.
type payloadColumn struct{ payload *[]byte }

// Scan implements [sql.Scanner].
func (c payloadColumn) Scan(value any) error {
	switch v := value.(type) {
	case nil:
	case []byte:
		if len(v) > 0 {
			*c.payload = bytes.Clone(v)
		}
	default:
		return fmt.Errorf("payload is a %T, not bytes", value)
	}
	return nil
}

// The stored states of a parked row.
const (
	scheduled = 1
	retry     = 2
	held      = 3
	dead      = 4
)

// states maps stored states to their names.
var states = [...]string{scheduled: dialect.Scheduled, retry: dialect.Retry, held: dialect.Held, dead: dialect.Dead}

// stateColumn scans a state.
type stateColumn struct{ state *string }

// Scan implements [sql.Scanner].
func (c stateColumn) Scan(value any) error {
	var n sql.Null[int]
	if err := n.Scan(value); err != nil {
		return err
	}
	if n.V < scheduled || n.V > dead {
		return fmt.Errorf("unknown state %d", n.V)
	}
	*c.state = states[n.V]
	return nil
}
