package sqlmove

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Kind is the type of a column, whatever an engine calls it.
type Kind int

// These are the kinds of columns. Number, Flag and Time are passed as [sql.NullInt64], Word as a
// string, and the others as bytes, with nil for NULL.
const (
	Number Kind = iota
	Flag
	Time
	Word
	ID
	Text
	Bytes
	// Presence reads whether a column is not NULL. It is never written.
	Presence
)

// Column maps a column to a field of a record.
type Column struct {
	Name string
	Kind Kind
	// Field returns a pointer to an int64, a bool, a string or a []byte.
	Field func(*dialect.Record) any

	width int // in bytes, on engines that have a limit
	null  func(*dialect.Record) bool
}

// Bytes returns the field of r, or nil if it does not hold bytes.
func (c Column) Bytes(r *dialect.Record) []byte {
	if field, ok := c.Field(r).(*[]byte); ok {
		return *field
	}
	return nil
}

// CheckLimits is [Engine.Check] for engines whose columns have the documented widths and
// four-digit years.
func CheckLimits(c Column, r *dialect.Record) error {
	if n := len(c.Bytes(r)); c.width > 0 && n > c.width {
		return fmt.Errorf("has %d bytes, the limit is %d", n, c.width)
	}
	if at, ok := c.Field(r).(*int64); ok && c.Kind == Time {
		if year := time.UnixMicro(*at).UTC().Year(); year < 1 || year > 9999 {
			return errors.New("is not between the years 1 and 9999")
		}
	}
	return nil
}

// TextAsString is [Engine.Arg] for engines that store text as text.
func TextAsString(c Column, value any) any {
	switch b, ok := value.([]byte); {
	case ok && b == nil:
		return nil
	case ok && c.Kind == Text:
		return string(b)
	}
	return value
}

// arg returns the field of r as an argument.
func (c Column) arg(r *record) any {
	null := c.null != nil && c.null(r)
	switch field := c.Field(r).(type) {
	case *int64:
		return sql.NullInt64{Int64: *field, Valid: !null}
	case *bool:
		return sql.NullInt64{Int64: int64(sqlstore.Bit(*field)), Valid: true}
	case *string:
		return *field
	}
	switch b := c.Bytes(r); {
	case null:
		return []byte(nil)
	case b == nil:
		return []byte{}
	default:
		return b
	}
}

// into returns the field of r as a scan destination.
func (c Column) into(r *record) any {
	if n, ok := c.Field(r).(*int64); ok {
		return orZero{n}
	}
	return c.Field(r)
}

// orZero scans NULL as 0.
type orZero struct{ n *int64 }

func (z orZero) Scan(value any) error {
	var n sql.NullInt64
	err := n.Scan(value)
	*z.n = n.Int64
	return err
}

type record = dialect.Record

func column(name string, kind Kind, field func(*record) any) Column {
	return Column{Name: name, Kind: kind, Field: field}
}

func text(name string, width int, field func(*record) any) Column {
	return Column{Name: name, Kind: Text, Field: field, width: width}
}

func at(name string) Column { return column(name, Time, func(r *record) any { return &r.At }) }

// scheduled returns the column of [Engine.Scheduled].
func scheduled(name string) Column {
	one := int64(1)
	return column(name, Number, func(*record) any { return &one }).nullIf(func(r *record) bool { return r.State != dialect.Scheduled })
}

func (c Column) nullIf(null func(*record) bool) Column {
	c.null = null
	return c
}

func keyless(r *record) bool { return !r.HasKey }

// The columns that several tables have.
var (
	pos       = column("pos", Number, func(r *record) any { return &r.Pos })
	seq       = column("seq", Number, func(r *record) any { return &r.Seq }).nullIf(func(r *record) bool { return r.Seq == 0 })
	lane      = column("lane", Number, func(r *record) any { return &r.Lane })
	id        = column("id", ID, func(r *record) any { return &r.ID })
	keyHash   = column("key_hash", Number, func(r *record) any { return &r.KeyHash })
	revision  = column("revision", Number, func(r *record) any { return &r.Revision })
	attempts  = column("attempts", Number, func(r *record) any { return &r.Attempts })
	key       = text("key", 512, func(r *record) any { return &r.Key })
	consumer  = text("consumer", 255, func(r *record) any { return &r.Consumer })
	messageID = text("message_id", 255, func(r *record) any { return &r.MessageID })
	reason    = text("reason", dialect.MaxReason, func(r *record) any { return &r.Reason }).nullIf(func(r *record) bool { return len(r.Reason) == 0 })
)

// message adds the columns of a message. The large ones come last, as some servers require.
func message(own ...Column) []Column {
	return slices.Concat(own, []Column{
		lane, seq, id, key.nullIf(keyless), keyHash.nullIf(keyless),
		revision.nullIf(func(r *record) bool { return r.Revision == 0 }),
		column("replay", Number, func(r *record) any { return &r.Replay }),
		column("created_at", Time, func(r *record) any { return &r.CreatedAt }),
		column("key_hash", Presence, func(r *record) any { return &r.HasKey }),
		column("payload", Presence, func(r *record) any { return &r.HasPayload }),
		text("topic", 255, func(r *record) any { return &r.Topic }),
		text("type", 255, func(r *record) any { return &r.Type }),
		text("content_type", 255, func(r *record) any { return &r.ContentType }),
		text("headers", 1<<24-1, func(r *record) any { return &r.Headers }),
		column("payload", Bytes, func(r *record) any { return &r.Payload }).nullIf(func(r *record) bool { return !r.HasPayload }),
	})
}

// layouts holds each table's columns, and a unique sort order that an index provides.
var layouts = map[dialect.Table]struct {
	columns, order []Column
	messages       bool
}{
	dialect.ReadyTable: {messages: true, order: []Column{seq}, columns: message(at("ready_at"))},
	dialect.ParkedTable: {messages: true, order: []Column{pos}, columns: message(
		pos, at("parked_at"), attempts, reason,
		column("state", Word, func(r *record) any { return &r.State }),
		column("blocking", Flag, func(r *record) any { return &r.Blocking }),
		column("available_at", Time, func(r *record) any { return &r.AvailableAt }).
			nullIf(func(r *record) bool { return r.State == dialect.Held || r.State == dialect.Dead }),
	)},
	dialect.DoneTable: {messages: true, order: []Column{at("done_at"), pos}, columns: message(
		pos, at("done_at"), attempts, reason,
		column("outcome", Word, func(r *record) any { return &r.State }),
	)},
	dialect.RevisionTable: {order: []Column{keyHash, key}, columns: []Column{keyHash, key, revision}},
	dialect.InboxTable:    {order: []Column{consumer, messageID}, columns: []Column{consumer, messageID, at("recorded_at")}},
	dialect.ProgressTable: {order: []Column{consumer, keyHash, key}, columns: []Column{consumer, keyHash, key, revision}},
	dialect.AuditTable: {order: []Column{pos}, columns: []Column{
		pos, at("written_at"), id,
		column("ended", Flag, func(r *record) any { return &r.Ended }),
		column("changed", Number, func(r *record) any { return &r.Changed }).nullIf(func(r *record) bool { return !r.Ended }),
		text("who", dialect.MaxWho, func(r *record) any { return &r.Who }),
		text("action", dialect.MaxAction, func(r *record) any { return &r.Action }),
		text("selection", dialect.MaxSelection, func(r *record) any { return &r.Selection }),
		text("why", dialect.MaxWhy, func(r *record) any { return &r.Why }),
		text("failure", dialect.MaxReason, func(r *record) any { return &r.Failure }).nullIf(func(r *record) bool { return len(r.Failure) == 0 }),
	}},
}
