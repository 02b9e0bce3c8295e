package oracle

import (
	"strconv"
	"strings"
)

// listed is a statement around a list of binds, or of tuples of binds.
type listed struct {
	head, tail string
	binds      int // the number of binds in head
	width      int // the number of binds in a tuple
}

// mostInList bounds a list. Oracle allows 1,000 elements up to version 21 (ORA-01795).
const mostInList = 1000

// lengths lists the allowed list sizes. There are few, so that the server can cache all their statements. A shorter
// list is padded with its last element.
var lengths = []int{1, 10, 100, 500, mostInList}

// padded returns the size of the list for n elements.
func padded(n int) int {
	for _, length := range lengths {
		if length >= n {
			return length
		}
	}
	return n
}

// most returns the largest list that q takes.
func (q listed) most() int { return mostInList / q.width }

// with renders the statement for at least n elements, up to q.most(), and returns their
// number.
func (q listed) with(n int) (string, int) {
	n = padded(n)
	var b strings.Builder
	b.WriteString(q.head)
	bind := q.binds
	for i := range n {
		if i > 0 {
			b.WriteString(", ")
		}
		if q.width > 1 {
			b.WriteString("(")
		}
		for j := range q.width {
			if j > 0 {
				b.WriteString(", ")
			}
			bind++
			b.WriteString(":" + strconv.Itoa(bind))
		}
		if q.width > 1 {
			b.WriteString(")")
		}
	}
	b.WriteString(q.tail)
	return b.String(), n
}
