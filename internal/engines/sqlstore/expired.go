package sqlstore

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// errorRoom is the most bytes of an error that fit behind [frozen.ExpiredMark].
const errorRoom = dialect.MaxReason - len(frozen.ExpiredMark)

// Reasons writes the SQL for the reason of an expired message.
type Reasons struct {
	// Literal returns a literal of the column's type.
	Literal func(string) string
	// Concat is a format that joins two values.
	Concat string
	// Substring is a format that takes a value, a position from 1, and a length.
	Substring string
	// Bytes is a format for a value's length in bytes. It is set only if Substring counts characters.
	Bytes string
}

// Expired returns the reason that a parked row gets when it expires. The column holds its present reason.
func (r Reasons) Expired(column string) string {
	notes := r.Literal(frozen.ShelvedText) + ", " + r.Literal(frozen.TenantText) + ", " + r.Literal(frozen.UnreleasedText) + ", " + r.Literal(frozen.BegunText)
	kept := fmt.Sprintf(r.Substring, column, 1, r.fitting(column))
	return `
    CASE WHEN ` + column + ` NOT IN (` + notes + `)
    THEN ` + fmt.Sprintf(r.Concat, r.Literal(frozen.ExpiredMark), kept) + `
    ELSE ` + r.Literal(dialect.ExpiredReason) + ` END`
}

// fitting returns a length for Substring that leaves room for the mark, and splits no character.
func (r Reasons) fitting(column string) string {
	if r.Bytes != "" {
		size := fmt.Sprintf(r.Bytes, column)
		return fmt.Sprintf("length(%s) - CASE WHEN %s > %d THEN %d ELSE 0 END", column, size, errorRoom, len(frozen.ExpiredMark))
	}
	var cases strings.Builder
	for i, first := range []string{"\xC2", "\xE0", "\xF0"} { // the lowest first bytes of characters with 2, 3 and 4 bytes
		at := errorRoom - i
		fmt.Fprintf(&cases, "\n        WHEN %s >= %s THEN %d", fmt.Sprintf(r.Substring, column, at, 1), r.Literal(first), at-1)
	}
	return fmt.Sprintf("CASE%s ELSE %d END", cases.String(), errorRoom)
}

// IsExpired returns the condition that a discarded row has expired, and is not recovered.
func (r Reasons) IsExpired(column string) string {
	start := fmt.Sprintf(r.Substring, column, 1, len(frozen.ExpiredMark))
	return start + " IN (" + r.Literal(dialect.ExpiredReason) + ", " + r.Literal(frozen.ExpiredMark) + ")"
}
