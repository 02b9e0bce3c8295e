package tns

import (
	"context"
	"encoding/binary"
	"slices"
	"unicode/utf16"
)

// A lob is a temporary LOB, or a value of a query. The client names it by a locator.
type lob struct {
	data []byte
	text bool // data is UTF-16
}

const locatorSize = 40

// The operations of a lobCall.
const (
	readOperation   = 0x02
	writeOperation  = 0x40
	createOperation = 0x110
	freeOperation   = 0x80111
)

func (c *conn) newLOB(l *lob) (locator []byte) {
	locator = slices.Concat(make([]byte, 8), random(locatorSize-8))
	if l.text {
		locator[6] = 0x80 // as in every database whose characters vary in width
	}
	c.lobs[string(locator)] = l
	return locator
}

// locate returns a locator that lasts as long as its cursor, or nil for NULL.
func (c *conn) locate(cur *cursor, data []byte) []byte {
	if len(data) == 0 {
		return nil
	}
	locator := c.newLOB(&lob{data: data})
	cur.lobs = append(cur.lobs, string(locator))
	return locator
}

func (c *conn) findLOB(locator []byte) *lob {
	l := c.lobs[string(locator)]
	if l == nil {
		c.in.refuse("an unknown locator")
		return new(lob)
	}
	return l
}

// lobData returns the data of a bound LOB, with text in UTF-8.
func (c *conn) lobData(locator []byte) []byte {
	if locator == nil {
		return nil
	}
	l := c.findLOB(locator)
	if !l.text {
		return l.data
	}
	var units []uint16
	for unit := range slices.Chunk(l.data, 2) {
		units = append(units, binary.BigEndian.Uint16(unit))
	}
	return []byte(string(utf16.Decode(units)))
}

// A lobRequest is the start of a lobCall. The answer repeats some of its fields.
type lobRequest struct {
	operation                    int
	locator                      []byte // of freeOperation, all of them
	typ                          Type   // of createOperation
	hasCharset, hasSize, hasNull bool
}

func (c *conn) readLOBRequest() (r lobRequest) {
	size := c.in.length()
	c.in.length() // of a second locator
	c.in.skip(2)  // older forms of the offsets
	r.hasCharset = c.in.pointer()
	c.in.skip(1) // an older form of the size
	r.hasNull = c.in.pointer()
	r.operation = c.in.int()
	changeNumbers := c.in.length()
	c.in.int() // the offset; go-ora writes and reads whole LOBs
	r.typ = Type(c.in.int())
	r.hasSize = c.in.pointer()
	c.in.skip(6)
	r.locator = c.in.bytes(size)
	if r.hasCharset {
		c.in.int()
	}
	for range changeNumbers {
		c.in.int()
	}
	if r.hasSize {
		c.in.int()
	}
	return r
}

func (c *conn) readLOB() action {
	r := c.readLOBRequest()
	var read []byte
	switch r.operation {
	case createOperation:
		r.locator = c.newLOB(&lob{text: r.typ == Clob})
	case writeOperation:
		c.in.skip(1) // lobDataMessage
		c.findLOB(r.locator).data = c.in.string()
	case readOperation:
		read = c.findLOB(r.locator).data
	default:
		c.in.refuse("operation %#x on a LOB", r.operation)
	}
	return func(context.Context) (status, error) {
		if read != nil {
			c.out.bytes(lobDataMessage)
			c.out.string(read)
		}
		c.out.bytes(parametersMessage)
		c.out.bytes(r.locator...)
		if r.hasCharset {
			c.out.int(al32utf8)
		}
		if r.hasSize {
			c.out.int(len(read))
		}
		if r.hasNull {
			c.out.int(0)
		}
		return status{}, nil
	}
}

// freeLOBs reads a list of temporary LOBs, and frees them.
func (c *conn) freeLOBs() {
	r := c.readLOBRequest()
	if r.operation != freeOperation {
		c.in.refuse("operation %#x on a LOB in front of a call", r.operation)
	}
	for locator := range slices.Chunk(r.locator, locatorSize) {
		delete(c.lobs, string(locator))
	}
}
