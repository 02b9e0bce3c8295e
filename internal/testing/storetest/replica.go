package storetest

import "github.com/outbox-suite/outbox/dialect"

// CheckReadsRefuse checks that a relay's reads on a replica fail and name the remedy.
func (f *Fixture) CheckReadsRefuse(replica dialect.DB, remedy string) {
	f.Insert(Message("ready", ""), Message("retry", ""))
	f.Park(f.Claim(1, "me"), false, "retry")
	_, ready := f.Store.Ready(f.Context(), replica, 1, 0, dialect.Limit{Rows: 9})
	_, due := f.Store.Due(f.Context(), replica, 1, dialect.Limit{Rows: 9})
	for _, err := range []error{ready, due} {
		f.Says(err, remedy)
		f.HasClass(err, dialect.ReadOnly)
	}
}
