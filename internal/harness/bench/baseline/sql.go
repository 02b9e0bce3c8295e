package baseline

import (
	"context"
	"database/sql"
	"strconv"
	"strings"
)

// placeholders returns n groups of seven placeholders. The function one formats argument i, counted from 1.
func placeholders(n int, one func(i int) string) string {
	const columns = 7
	var b strings.Builder
	for i := range n {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteByte('(')
		for j := range columns {
			if j > 0 {
				b.WriteString(", ")
			}
			b.WriteString(one(i*columns + j + 1))
		}
		b.WriteByte(')')
	}
	return b.String()
}

func question(int) string { return "?" }

// amongIDs returns a function that completes a statement with a list of ids.
func amongIDs(before string) func(ids []int64) (string, []any) {
	return func(ids []int64) (string, []any) {
		b := make([]byte, 0, len(before)+20*len(ids))
		b = append(b, before...)
		for i, id := range ids {
			if i > 0 {
				b = append(b, ", "...)
			}
			b = strconv.AppendInt(b, id, 10)
		}
		return string(append(b, ')')), nil
	}
}

// scanned runs a query and discards its rows.
func scanned(ctx context.Context, db *sql.DB, query string) error {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close() //nolint:errcheck // read to the end
	for rows.Next() {
	}
	return rows.Err()
}
