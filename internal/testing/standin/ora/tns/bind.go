package tns

import "cmp"

// A descriptor has the type of a bind, or the type in which the client wants a column.
type descriptor struct {
	typ  Type
	size int // the longest value
}

func (d descriptor) isLong() bool { return d.typ == longRaw || d.typ == longText }

func (c *conn) readDescriptors(count int) []descriptor {
	list := make([]descriptor, count)
	for i := range list {
		d := &list[i]
		d.typ = Type(c.in.byte())
		const repeated = 0x80
		if flags := c.in.byte(); flags == repeated {
			c.in.refuse("a repeated name of a bind")
		}
		c.in.skip(2) // precision and scale
		d.size = c.in.int()
		if elements := c.in.int(); elements > 0 {
			c.in.refuse("a slice outside an array of INSERT, UPDATE or DELETE")
		}
		c.in.int()   // more flags
		c.in.sized() // an object's type
		c.in.int()   // its version
		if charset := c.in.int(); d.typ == Text && charset == 0 {
			d.typ = Untyped
		}
		c.in.skip(1) // the character set's form
		c.in.int()   // the most characters
		c.in.int()   // the collation
	}
	return list
}

// readArgs reads the rows of values. It reads them all, even after it has refused one.
func (c *conn) readArgs(binds []descriptor, executions int) (args [][]Value, refused error) {
	args = make([][]Value, executions)
	if len(binds) == 0 {
		return args, nil
	}
	for i := range args {
		if c.in.byte() != rowMessage {
			c.in.refuse("row %d of the arguments is missing", i+1)
		}
		args[i] = make([]Value, len(binds))
		for _, long := range []bool{false, true} { // long values come last
			for j, d := range binds {
				if d.isLong() == long {
					var err error
					args[i][j], err = c.readValue(d)
					refused = cmp.Or(refused, err)
				}
			}
		}
	}
	return args, refused
}

func (c *conn) readValue(d descriptor) (Value, error) {
	if d.typ == Blob || d.typ == Clob {
		return Value{d.typ, c.lobData(c.in.sized())}, nil
	}
	encoded := c.in.string()
	if len(encoded) > d.size {
		return Value{}, &Error{Code: 3146, Text: "Invalid buffer length for TTC field"}
	}
	return decode(d.typ, encoded)
}
