package ora

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/outbox-suite/outbox/internal/testing/standin/ora/tns"
)

// resultOf returns the results of a statement's executions as one.
func resultOf(s statement, results []*pgconn.Result) (tns.Result, error) {
	all := tns.Result{Returns: s.returns}
	for _, r := range results {
		all.Changed += int(r.CommandTag.RowsAffected())
	}
	if s.verb != "SELECT" && s.verb != "WITH" {
		return all, nil
	}
	all.Rows = results[0].Rows
	for i, field := range results[0].FieldDescriptions {
		typ, err := convertColumn(field, all.Rows, i)
		if err != nil {
			return tns.Result{}, err
		}
		all.Columns = append(all.Columns, tns.Column{Name: strings.ToUpper(field.Name), Type: typ})
	}
	return all, nil
}

// convertColumn turns the ith value of each row from PostgreSQL's text into the form of its Oracle type, and returns that type.
func convertColumn(field pgconn.FieldDescription, rows [][][]byte, i int) (tns.Type, error) {
	convert := func(f func(text []byte) []byte) {
		for _, row := range rows {
			if row[i] != nil {
				row[i] = f(row[i])
			}
		}
	}
	switch field.DataTypeOID {
	case pgtype.BoolOID:
		return 0, ora(923, "Oracle 19 selects no truth values")
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.NumericOID, pgtype.Float8OID:
		return tns.Number, nil
	case pgtype.TimestampOID:
		convert(func(text []byte) []byte { return slices.Concat(text, []byte("Z")) })
		return tns.Timestamp, nil
	case pgtype.TimestamptzOID:
		convert(withMinutes)
		return tns.TimestampTZ, nil
	case pgtype.ByteaOID:
		convert(unhex)
		if isBlob(field.Name) || slices.ContainsFunc(rows, func(row [][]byte) bool { return len(row[i]) > longestRaw }) {
			return tns.Blob, nil
		}
		return tns.Raw, nil
	}
	return tns.Text, nil
}

// isBlob reports whether a column is one of the outbox's BLOBs. PostgreSQL has one type for RAW and BLOB.
func isBlob(column string) bool { return column == "headers" || column == "payload" }

func unhex(text []byte) []byte {
	data, _ := hex.AppendDecode(nil, text[len(`\x`):]) // PostgreSQL wrote it
	return data
}

// withMinutes completes a time whose zone has only hours.
func withMinutes(text []byte) []byte {
	if text[len(text)-len(":00")] == ':' {
		return text
	}
	return slices.Concat(text, []byte(":00"))
}
