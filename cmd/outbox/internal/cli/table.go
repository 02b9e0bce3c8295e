package cli

import (
	"bufio"
	"io"
	"strings"
	"unicode/utf8"
)

// Table writes aligned columns; the first row is the heading.
func Table(w io.Writer, rows [][]string) error { return new(Columns).Write(w, rows) }

// Columns aligns a table that is written in parts. A column grows as wide as the rows so far need.
type Columns struct{ widths []int }

// Write writes the next rows, and makes their cells printable.
func (c *Columns) Write(w io.Writer, rows [][]string) error {
	for _, row := range rows {
		for i := range row {
			row[i] = Printable(row[i])
			if i == len(c.widths) {
				c.widths = append(c.widths, 0)
			}
			if i < len(row)-1 {
				c.widths[i] = max(c.widths[i], utf8.RuneCountInString(row[i]))
			}
		}
	}
	out := bufio.NewWriter(w) // Flush returns its errors
	for _, row := range rows {
		for i, cell := range row {
			_, _ = out.WriteString(cell)
			if i < len(row)-1 {
				_, _ = out.WriteString(strings.Repeat(" ", 2+c.widths[i]-utf8.RuneCountInString(cell)))
			}
		}
		_ = out.WriteByte('\n')
	}
	return out.Flush()
}
