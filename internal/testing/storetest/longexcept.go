package storetest

import "github.com/outbox-suite/outbox/dialect"

// CheckLongExcept reads with one excepted key, and with more than an SQL list may hold.
func (f *Fixture) CheckLongExcept() {
	f.Insert(Message("busy", Key(0)), Message("keyless", ""), Message("busy too", Key(0)), Message("free", Key(1)))
	for _, others := range []int{0, 1001} {
		except := append(make([]int64, others), dialect.KeyHash(Key(0)))
		rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: 2, Except: except})
		f.OK(err)
		f.Is("rows", len(rows), 2)
		f.Is("topics", []string{rows[0].Topic, rows[1].Topic}, []string{"keyless", "free"})
	}
}
