package sqlstore

import (
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"
)

// Micros returns d in microseconds. It rounds up so that nothing is due early.
func Micros(d time.Duration) int64 {
	n := int64(d / time.Microsecond)
	if d%time.Microsecond > 0 {
		n++
	}
	return n
}

// Bit returns 1 for true and 0 for false.
func Bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Hex encodes text so that its bytes survive JSON and any session character set.
func Hex(text string) string { return hex.EncodeToString([]byte(text)) }

// JSON encodes a list as one argument. Its elements must consist of numbers and strings.
func JSON[T any](list []T) string {
	text, err := json.Marshal(list)
	if err != nil {
		panic(fmt.Sprintf("sqlstore: numbers and strings always marshal: %v", err))
	}
	return string(text)
}

// Pointer returns a pointer to v's value, or nil if v is NULL. Unlike [sql.Null], a
// pointer works in JSON and in every driver's arrays.
func Pointer[T any](v sql.Null[T]) *T {
	if !v.Valid {
		return nil
	}
	return &v.V
}
