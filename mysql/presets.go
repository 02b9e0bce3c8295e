package mysql

import (
	"context"
	"database/sql/driver"
	"time"
)

// presets are the settings that a new session starts with. The DSN does not show them: the server can ignore the
// character set of the handshake, and init_connect or a proxy can change any setting.
type presets struct {
	charsets charsets
	table    time.Duration // the value of tableLimit
}

const presetsSQL = `SELECT ` + charsetColumns + `, CAST(@@` + tableLimit + ` AS BINARY)`

// readPresets returns a session's presets, or zero values if the server does not tell them.
func readPresets(ctx context.Context, conn driver.QueryerContext) presets {
	row, err := firstRow(ctx, conn, presetsSQL)
	if err != nil || len(row) != 3 {
		return presets{}
	}
	table, _ := time.ParseDuration(row[2] + "s")
	return presets{charsets: charsets{client: row[0], connection: row[1]}, table: table}
}

// firstRow runs a query and returns its first row. A value that is not text is empty.
func firstRow(ctx context.Context, conn driver.QueryerContext, query string) ([]string, error) {
	rows, err := conn.QueryContext(ctx, query, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	values := make([]driver.Value, len(rows.Columns()))
	if err := rows.Next(values); err != nil {
		return nil, err
	}
	row := make([]string, len(values))
	for i, value := range values {
		text, _ := value.([]byte)
		row[i] = string(text)
	}
	return row, nil
}
