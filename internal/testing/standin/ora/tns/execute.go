package tns

import (
	"context"
	"slices"
)

// The options of an executeCall.
const (
	parseOption   = 0x01
	defineOption  = 0x10
	executeOption = 0x20
	commitOption  = 0x100
)

// readExecute reads a call that runs a statement, or that defines the types in which a query's rows come.
func (c *conn) readExecute() action {
	options := c.in.int()
	id := c.in.int()
	c.in.length() // of the text
	settings := make([]int, c.in.length())
	c.in.skip(3)
	prefetch := c.in.int()
	c.in.int() // the longest value
	binds := c.in.length()
	c.in.skip(5)
	defines := c.in.length()
	c.in.skip(8)
	executions := c.in.length()
	c.in.skip(8)

	if id == 0 {
		id = c.openCursor()
	}
	cur := c.useCursor(id)
	if options&parseOption != 0 {
		cur.text, cur.columns = string(c.in.string()), nil
	}
	for i := range settings {
		settings[i] = c.in.int()
	}
	if options&parseOption == 0 && len(settings) > 1 {
		prefetch = settings[1]
	}
	if options&defineOption != 0 {
		c.define(cur, c.readDescriptors(defines))
		return c.fetching(cur, prefetch)
	}
	cur.binds = c.readDescriptors(binds)
	args, err := c.readArgs(cur.binds, max(executions, 1))
	if options&executeOption == 0 {
		return c.fetching(cur, prefetch)
	}
	return c.executing(cur, Statement{cur.text, args, options&commitOption != 0}, prefetch, err)
}

// readRepeat reads a call that runs a prepared statement again, with binds like the last ones.
func (c *conn) readRepeat() action {
	cur := c.useCursor(c.in.int())
	count := c.in.int() // of a query's rows to send, or of another statement's executions
	c.in.int()          // options
	commit := c.in.int()&1 != 0
	executions := count
	if cur.columns != nil {
		executions = 1
	}
	if !cur.returns {
		args, err := c.readArgs(cur.binds, executions)
		return c.executing(cur, Statement{cur.text, args, commit}, count, err)
	}
	args, err := c.readArgs(cur.binds[1:], 1) // the client omits the result's bind
	args[0] = slices.Insert(args[0], 0, Value{Type: cur.binds[0].typ})
	return c.executing(cur, Statement{cur.text, args, commit}, count, err)
}

// executing returns the action that runs s, unless its arguments were refused.
func (c *conn) executing(cur *cursor, s Statement, prefetch int, refused error) action {
	return func(ctx context.Context) (status, error) {
		if refused != nil {
			return status{}, refused
		}
		if len(c.cursors) > mostCursors {
			return status{}, &Error{Code: 1000, Text: "maximum open cursors exceeded"}
		}
		result, err := c.session.Execute(ctx, s)
		switch {
		case err != nil:
			return status{}, err
		case result.Returns:
			cur.returns = true
			return status{}, c.writeResult(cur.binds, result.Rows[0][0])
		case result.Columns != nil:
			return c.startQuery(cur, result, prefetch)
		}
		return status{rows: result.Changed}, nil
	}
}

// writeResult writes the value of the first bind, and says that all others are input.
func (c *conn) writeResult(binds []descriptor, data []byte) error {
	const output, input = 16, 32
	c.writeRowsHeader(directionsMessage, len(binds))
	c.out.bytes(output)
	for range binds[1:] {
		c.out.bytes(input)
	}
	c.out.bytes(rowMessage)
	encoded, err := encode(binds[0].typ, data)
	if len(encoded) > binds[0].size {
		return &Error{Code: 6502, Text: "PL/SQL: numeric or value error: character string buffer too small"}
	}
	c.out.string(encoded)
	c.out.zeros(1) // the value is whole
	return err
}
