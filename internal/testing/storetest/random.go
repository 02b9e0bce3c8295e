package storetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testHistory runs random operations. After each it checks the invariant, that no message
// is lost or duplicated, and that due messages are in order.
func testHistory(f *Fixture) {
	seed := rand.Uint64()
	f.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	keys := []string{Key(0), Key(1), ""}
	lease := f.Claim(1, "me")
	inserted := 0
	failure := func(row dialect.Row) dialect.Failure {
		dead := r.IntN(3) == 0
		return dialect.Failure{Ref: row.Ref(), Attempts: r.IntN(5), Dead: dead, Delay: -time.Second, Blocking: !dead || r.IntN(2) == 0, Reason: "no"}
	}
	filters := []dialect.Filter{
		{All: true},
		{Key: Message("", keys[0]).Key},
		{States: []string{dialect.Dead}},
		{States: []string{dialect.Retry, dialect.Held}},
	}
	for range 60 {
		switch r.IntN(7) {
		case 0, 1:
			for range r.IntN(4) + 1 {
				inserted++
				m := Message(fmt.Sprint(inserted), keys[r.IntN(len(keys))])
				m.Delay = time.Duration(r.IntN(2))
				f.Insert(m)
			}
			f.surface(f.DB, lease, 100)
		case 2, 3:
			// Like a relay, hold a key's later messages after a failure.
			rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: r.IntN(6) + 1})
			f.OK(err)
			s := dialect.Settlement{Archive: true}
			failed := map[int64]bool{}
			for _, row := range rows {
				switch {
				case row.Blocked || failed[row.KeyHash.V]:
					s.Hold = append(s.Hold, row.Ref())
				case r.IntN(2) == 0:
					s.Published = append(s.Published, row.Ref())
				default:
					x := failure(row)
					failed[row.KeyHash.V] = x.Blocking && row.KeyHash.Valid
					s.Failed = append(s.Failed, x)
				}
			}
			f.Settle(lease, s)
		case 4:
			rows, err := f.Store.Due(f.Context(), f.DB, 1, dialect.Limit{Rows: r.IntN(6) + 1})
			f.OK(err)
			s := dialect.Settlement{Archive: true}
			failed, last, closed := map[int64]bool{}, map[int64]int64{}, map[int64]bool{}
			previous := int64(0)
			for _, row := range rows {
				if k := row.KeyHash.V; row.KeyHash.Valid {
					if row.Seq <= last[k] || (closed[k] && previous != k) {
						f.Fatalf("Due returned the rows of key %d out of order or not adjacent: %v", k, Topics(rows))
					}
					last[k], closed[k] = row.Seq, true
				}
				previous = row.KeyHash.V
				switch {
				case failed[row.KeyHash.V]:
				case r.IntN(2) == 0:
					s.PublishedParked = append(s.PublishedParked, row.Ref())
				default:
					x := failure(row)
					failed[row.KeyHash.V] = x.Blocking && row.KeyHash.Valid
					s.FailedParked = append(s.FailedParked, x)
				}
			}
			f.Settle(lease, s)
		case 5:
			f.Requeue(filters[r.IntN(len(filters))], r.IntN(4)+1)
		case 6:
			if r.IntN(3) == 0 {
				f.Discard(filters[r.IntN(len(filters))], r.IntN(2)+1)
			}
		}
		f.Invariant()
		topics := f.List(`SELECT topic FROM {ready} UNION ALL SELECT topic FROM {parked} UNION ALL SELECT topic FROM {done}`)
		f.Is("messages", len(topics), inserted)
		slices.Sort(topics)
		f.Is("distinct messages", len(slices.Compact(topics)), inserted)
	}
}
