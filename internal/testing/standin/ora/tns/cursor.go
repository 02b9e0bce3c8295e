package tns

// A cursor is a statement that the client may fetch from, or run again.
type cursor struct {
	text    string
	binds   []descriptor
	returns bool // the first bind takes a result
	columns []Column
	rows    [][][]byte // those not yet fetched
	lobs    []string   // the locators that its rows had
}

const mostCursors = 300

// openCursor opens the cursor with the lowest free id.
func (c *conn) openCursor() (id int) {
	id = 1
	for c.cursors[id] != nil {
		id++
	}
	c.cursors[id] = new(cursor)
	return id
}

func (c *conn) findCursor(id int) *cursor {
	if c.cursors[id] == nil {
		c.in.refuse("cursor %d is not open", id)
		return new(cursor)
	}
	return c.cursors[id]
}

// useCursor finds the cursor that the call is about.
func (c *conn) useCursor(id int) *cursor {
	c.current = id
	return c.findCursor(id)
}

func (c *conn) closeCursor(id int) {
	for _, locator := range c.findCursor(id).lobs {
		delete(c.lobs, locator)
	}
	delete(c.cursors, id)
}
