package sqlstore

import (
	"database/sql"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// ID scans 16 bytes into id.
func ID(id *[16]byte) sql.Scanner { return idColumn{id} }

type idColumn struct{ id *[16]byte }

func (c idColumn) Scan(value any) error {
	b, ok := value.([]byte)
	if !ok || len(b) != len(c.id) {
		return fmt.Errorf("id is a %T of %d bytes, not 16 bytes", value, len(b))
	}
	copy(c.id[:], b)
	return nil
}

// Duration scans microseconds into d. NULL scans as 0.
func Duration(d *time.Duration) sql.Scanner { return durationColumn{d} }

type durationColumn struct{ d *time.Duration }

func (c durationColumn) Scan(value any) error {
	n, err := integer(value)
	*c.d = time.Duration(n) * time.Microsecond
	return err
}

// NullDuration scans microseconds or NULL into d.
func NullDuration(d *sql.Null[time.Duration]) sql.Scanner { return nullDurationColumn{d} }

type nullDurationColumn struct{ d *sql.Null[time.Duration] }

func (c nullDurationColumn) Scan(value any) error {
	c.d.Valid = value != nil
	return durationColumn{&c.d.V}.Scan(value)
}

// Time scans microseconds since the Unix epoch into t, in UTC.
func Time(t *time.Time) sql.Scanner { return timeColumn{t} }

type timeColumn struct{ t *time.Time }

func (c timeColumn) Scan(value any) error {
	n, err := integer(value)
	*c.t = time.UnixMicro(n).UTC()
	return err
}

// ShelfStart returns [dialect.ShelfStart] in microseconds since the Unix epoch.
func ShelfStart(shelf int) int64 { return dialect.ShelfStart(shelf).UnixMicro() }

// shelfColumn scans the shelf of a time, which may come as for [Time].
type shelfColumn struct{ shelf *int }

func (c shelfColumn) Scan(value any) (err error) {
	at, ok := value.(time.Time)
	if !ok {
		err = Time(&at).Scan(value)
	}
	*c.shelf = dialect.ShelfOf(at)
	return err
}

// Ended scans the end of an audited action, which is NULL until the action ends. It passes any other
// value to the scanner at, which must fill a.EndedAt.V.
func Ended(a *dialect.Audited, at sql.Scanner) sql.Scanner { return endedColumn{a, at} }

type endedColumn struct {
	a  *dialect.Audited
	at sql.Scanner
}

func (c endedColumn) Scan(value any) error {
	c.a.Ended = value != nil
	c.a.EndedAt = sql.Null[time.Time]{Valid: c.a.Ended}
	if !c.a.Ended {
		return nil
	}
	return c.at.Scan(value)
}

// integer converts a driver's number, without allocating if it is an int64.
func integer(value any) (int64, error) {
	if n, ok := value.(int64); ok {
		return n, nil
	}
	var n sql.NullInt64
	err := n.Scan(value)
	return n.Int64, err
}
