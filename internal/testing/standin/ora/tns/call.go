package tns

import (
	"context"
	"errors"
)

// The first byte of a message.
const (
	protocolMessage   = 1
	typesMessage      = 2
	functionMessage   = 3
	statusMessage     = 4
	rowsMessage       = 6 // precedes the rows of a query
	rowMessage        = 7
	parametersMessage = 8
	directionsMessage = 11
	lobDataMessage    = 14
	columnsMessage    = 16
	piggybackMessage  = 17 // a function without an answer, in front of a call
	piggybackAnswer   = 23
)

// The functions that a client calls.
const (
	repeatCall      = 0x04
	fetchCall       = 0x05
	logoffCall      = 0x09
	commitCall      = 0x0E
	rollbackCall    = 0x0F
	repeatQueryCall = 0x4E
	executeCall     = 0x5E
	lobCall         = 0x60
	closeCall       = 0x69
	challengeCall   = 0x76
	pingCall        = 0x93
)

// A conn is the server's side of a connection.
type conn struct {
	link    *link
	in      reader
	out     writer
	session Session
	cursors map[int]*cursor
	current int             // the id of this call's cursor, or 0; go-ora takes it from every status, even after an error
	lobs    map[string]*lob // by locator
}

func newConn(l *link) *conn {
	return &conn{link: l, in: reader{receive: l.receive}, cursors: make(map[int]*cursor), lobs: make(map[string]*lob)}
}

// An action performs a call that has been read. It writes the answer, up to the status.
type action func(context.Context) (status, error)

// A status ends each answer.
type status struct {
	rows      int
	exhausted bool // the query has no further rows
}

var (
	errInterrupted = &Error{Code: 1013, Text: "user requested cancel of current operation"}
	errNoData      = &Error{Code: 1403, Text: "no data found"}
)

// call answers one call. A break ends ctx. An error ends the connection.
func (c *conn) call(ctx context.Context) error {
	c.current = 0
	act := c.readCall()
	if err := c.in.end(); err != nil {
		return errors.Join(err, c.finish(status{}, err))
	}
	if ctx.Err() != nil {
		return c.finish(status{}, errInterrupted)
	}
	s, err := act(ctx)
	if err != nil && ctx.Err() != nil {
		err = errInterrupted
	}
	return c.finish(s, err)
}

func (c *conn) readHead() (message, function byte) {
	head := c.in.bytes(3) // the last is a sequence number
	return head[0], head[1]
}

func (c *conn) readCall() action {
	message, function := c.readHead()
	for ; message == piggybackMessage; message, function = c.readHead() {
		c.readPiggyback(function)
	}
	if message != functionMessage {
		c.in.refuse("message %d", message)
	}
	switch function {
	case executeCall:
		return c.readExecute()
	case repeatCall, repeatQueryCall:
		return c.readRepeat()
	case fetchCall:
		return c.readFetch()
	case lobCall:
		return c.readLOB()
	case commitCall, logoffCall:
		return ending(c.session.Commit)
	case rollbackCall:
		return ending(c.session.Rollback)
	case pingCall:
		return func(context.Context) (status, error) { return status{}, nil }
	}
	c.in.refuse("function %#x", function)
	return nil
}

func (c *conn) readPiggyback(function byte) {
	switch function {
	case closeCall:
		for range c.in.length() {
			c.closeCursor(c.in.int())
		}
	case lobCall:
		c.freeLOBs()
	default:
		c.in.refuse("function %#x in front of a call", function)
	}
}

// ending returns the action that ends a transaction.
func ending(end func(context.Context) error) action {
	return func(ctx context.Context) (status, error) { return status{}, end(ctx) }
}

// finish sends the answer with its status. If err has no ORA number, it sends nothing and returns err.
func (c *conn) finish(s status, err error) error {
	failure, numbered := errors.AsType[*Error](err)
	switch {
	case err == nil && s.exhausted:
		failure = errNoData
	case err == nil, numbered && failure.InArray:
	case numbered:
		c.out = writer{}
		if err := c.link.reset(); err != nil {
			return err
		}
	default:
		return err
	}
	s.write(&c.out, c.current, failure)
	return c.flush()
}

func (c *conn) flush() error {
	data := c.out.data
	c.out = writer{}
	return c.link.send(data)
}

// write writes the status. failure may be nil.
func (s status) write(w *writer, cursor int, failure *Error) {
	w.bytes(statusMessage)
	w.zeros(4) // older forms of the rows and the error
	w.int(cursor)
	w.zeros(18) // the error's position, flags, the last row's id
	if failure != nil && failure.InArray {
		writeRowError(w, failure)
		failure = &Error{Code: 24381, Text: "error(s) in array DML"}
	} else {
		w.zeros(3) // no row's error
	}
	if failure == nil {
		w.int(0)
		w.int(s.rows)
		return
	}
	w.int(failure.Code)
	w.int(s.rows)
	w.string([]byte(failure.Error()))
}

// writeRowError writes the three lists of an array's errors: codes, row numbers and texts. Each has one entry.
func writeRowError(w *writer, failure *Error) {
	list := func() {
		w.int(1)
		w.bytes(1)
	}
	list()
	w.int(failure.Code)
	list()
	w.int(0) // go-ora ignores the row's number
	list()
	w.sized([]byte(failure.Error()))
	w.zeros(2)
}
