package tns

import (
	"context"
	"slices"
)

// startQuery answers a query with its columns and first rows. Rows with LOBs wait for a fetch, so that the client can
// first ask for their data in place of locators.
func (c *conn) startQuery(cur *cursor, result Result, prefetch int) (status, error) {
	cur.rows = result.Rows
	if cur.columns != nil { // the client knows them
		return c.fetch(cur, prefetch)
	}
	cur.columns = result.Columns
	c.writeColumns(cur.columns)
	if slices.ContainsFunc(cur.columns, func(column Column) bool { return column.Type == Blob }) {
		return status{}, nil
	}
	return c.fetch(cur, prefetch)
}

func (c *conn) writeColumns(columns []Column) {
	const longest = 4000 // go-ora only checks that it is not 0
	c.out.bytes(columnsMessage)
	c.out.zeros(2) // a hash, the longest row
	c.out.int(len(columns))
	c.out.zeros(1)
	for _, column := range columns {
		c.out.bytes(byte(column.Type))
		c.out.zeros(3) // flags, precision, scale
		c.out.int(longest)
		c.out.zeros(4) // for arrays and objects
		c.out.int(al32utf8)
		c.out.bytes(1) // the database's character set, not the national one
		c.out.int(longest)
		c.out.zeros(1) // the collation
		c.out.bytes(1) // it may be NULL
		c.out.zeros(1) // an older form of the name's length
		c.out.sized([]byte(column.Name))
		c.out.zeros(4) // an object's schema and type, the position, flags
	}
	c.out.zeros(6) // the date, and hints for caches
}

// define sets the types in which the client gets a query's columns.
func (c *conn) define(cur *cursor, types []descriptor) {
	if len(types) != len(cur.columns) {
		c.in.refuse("%d types for %d columns", len(types), len(cur.columns))
		return
	}
	for i, d := range types {
		cur.columns[i].Type = d.typ
	}
}

func (c *conn) readFetch() action {
	cur := c.useCursor(c.in.int())
	return c.fetching(cur, c.in.int())
}

func (c *conn) fetching(cur *cursor, most int) action {
	return func(context.Context) (status, error) { return c.fetch(cur, most) }
}

// fetch writes a query's next rows. A full answer does not say whether more will follow.
func (c *conn) fetch(cur *cursor, most int) (status, error) {
	rows := cur.rows[:min(most, len(cur.rows))]
	cur.rows = cur.rows[len(rows):]
	if len(rows) > 0 {
		c.writeRowsHeader(rowsMessage, len(cur.columns))
	}
	for _, row := range rows {
		c.out.bytes(rowMessage)
		for i, data := range row {
			if err := c.writeValue(cur, cur.columns[i].Type, data); err != nil {
				return status{}, err
			}
		}
	}
	return status{rows: len(rows), exhausted: len(rows) < most}, nil
}

func (c *conn) writeRowsHeader(message byte, columns int) {
	c.out.bytes(message, 0)
	c.out.int(columns)
	c.out.zeros(5) // counts; every row has all its values
}

func (c *conn) writeValue(cur *cursor, typ Type, data []byte) error {
	if typ == Blob {
		c.out.sized(c.locate(cur, data))
		return nil
	}
	encoded, err := encode(typ, data)
	c.out.string(encoded)
	if typ == longRaw {
		c.out.zeros(2) // the value is whole
	}
	return err
}
