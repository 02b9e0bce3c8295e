package window

import "github.com/outbox-suite/outbox/dialect"

// Load is an amount of messages. Bytes counts payloads and headers.
type Load struct {
	Rows  int
	Bytes int64
}

// Of returns the load of rows.
func Of(rows []dialect.Row) (sum Load) {
	for i := range rows {
		sum = sum.Plus(of(&rows[i]))
	}
	return sum
}

func of(row *dialect.Row) Load { return Load{1, int64(len(row.Payload) + len(row.Headers))} }

// Plus returns the sum.
func (l Load) Plus(m Load) Load { return Load{l.Rows + m.Rows, l.Bytes + m.Bytes} }

// Minus returns the difference.
func (l Load) Minus(m Load) Load { return Load{l.Rows - m.Rows, l.Bytes - m.Bytes} }

// AtMost returns the minimum of l and m, field by field.
func (l Load) AtMost(m Load) Load { return Load{min(l.Rows, m.Rows), min(l.Bytes, m.Bytes)} }

// AtLeast returns the maximum of l and m, field by field.
func (l Load) AtLeast(m Load) Load { return Load{max(l.Rows, m.Rows), max(l.Bytes, m.Bytes)} }

// Part returns one nth of l, rounded up.
func (l Load) Part(n int) Load { return Load{(l.Rows-1)/n + 1, (l.Bytes-1)/int64(n) + 1} }

// Below reports whether l is less than m in both rows and bytes.
func (l Load) Below(m Load) bool { return l.Rows < m.Rows && l.Bytes < m.Bytes }
