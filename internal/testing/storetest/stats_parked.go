package storetest

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testStats counts messages in each state, and lanes that are held, expired and free.
func testStats(f *Fixture) {
	aged := f.Stopwatch()
	stats := func(limit int64, oldest time.Duration) dialect.Stats {
		f.Helper()
		s, err := f.Store.Stats(f.Context(), f.DB, limit)
		f.OK(err)
		aged("the age of the oldest message", s.OldestReady, oldest)
		s.OldestReady = 0
		return s
	}
	f.Is("empty", fmt.Sprint(f.Store.Stats(f.Context(), f.DB, 9)), fmt.Sprint(dialect.Stats{LanesTotal: Lanes}, nil))
	f.Insert(append(lettered("a1 a2 a3 b1 b2 c1 d1"), in(2, "x"), delayed(time.Hour, in(3, "later")))...)
	f.park(f.Claim(1, "me"), "a1:retry* b1:dead* a2:held a3:held b2:held")
	f.Claim(0, "me")
	f.Claim(2, "me")
	f.OK(f.Store.Release(f.Context(), f.DB, f.Claim(3, "me")))
	f.Exec(`UPDATE {lane} SET lease_until = {past} WHERE lane = 2`)
	f.Exec(`UPDATE {ready} SET ready_at = `+f.fromNow(-time.Hour)+` WHERE topic = {arg}`, Text("c1"))
	want := dialect.Stats{Ready: 3, Scheduled: 1, Retry: 1, Held: 3, Dead: 1, BlockedKeys: 2, LanesHeld: 2, LanesExpired: 1, LanesTotal: Lanes}
	f.Is("counts", stats(9, time.Hour), want)
	want.Ready, want.Held, want.BlockedKeys = 1, 1, 1
	f.Is("counts up to 1", stats(1, time.Hour), want)
	f.Exec(`UPDATE {parked} SET available_at = ` + f.fromNow(-day) + ` WHERE state = {retry}`)
	stats(9, day)
}

// testParkedFilters checks what each condition of a filter selects, and that Parked pages by pos.
func testParkedFilters(f *Fixture) {
	m := []dialect.Message{Message("t", "a"), Message("bills", "a"), Message("t", "A"), Message("t", ""), Message("t", "b")}
	m[2].Type = "changed"
	for i := range m {
		m[i].Delay = time.Hour
	}
	f.Insert(m...)
	f.Exec(`UPDATE {parked} SET state = {dead}, available_at = NULL, seq = 1{, extra = value} WHERE pos = 5`)
	list := func(filter dialect.Filter, after int64, limit int) (places []int64) {
		f.Helper()
		parked, err := f.Store.Parked(f.Context(), f.DB, filter, after, limit)
		f.OK(err)
		for i := range parked {
			places = append(places, parked[i].Pos)
		}
		return places
	}
	all, dead, before := dialect.Filter{All: true}, []string{dialect.Dead, dialect.Held}, f.Messages()
	for _, c := range []struct {
		filter dialect.Filter
		want   string
	}{
		{dialect.Filter{}, "[]"},
		{all, "[1 2 3 4 5]"},
		{dialect.Filter{IDs: [][16]byte{m[4].ID, m[1].ID, {99}}}, "[2 5]"},
		{dialect.Filter{Key: m[0].Key}, "[1 2]"},
		{dialect.Filter{Key: m[2].Key}, "[3]"},
		{dialect.Filter{Key: WithKey("").Key}, "[]"},
		{dialect.Filter{Topic: "bills"}, "[2]"},
		{dialect.Filter{Type: "changed"}, "[3]"},
		{dialect.Filter{States: dead}, "[5]"},
		{dialect.Filter{Key: m[0].Key, Topic: "t"}, "[1]"},
		{dialect.Filter{All: true, Topic: "t"}, "[1 3 4 5]"},
		{dialect.Filter{IDs: [][16]byte{m[0].ID, m[4].ID}, Key: m[4].Key}, "[5]"},
		{dialect.Filter{DoneWithin: time.Hour}, "[]"},
		{dialect.Filter{All: true, IDs: [][16]byte{m[4].ID}, Key: m[4].Key, Topic: "t", Type: "made", States: dead[:1]}, "[5]"},
	} {
		f.Is(fmt.Sprintf("listed by %+v", c.filter), list(c.filter, 0, 9), c.want)
		if c.want == "[]" {
			f.Is(fmt.Sprintf("discarded by %+v", c.filter), f.Discard(c.filter, 9), 0)
		}
	}
	f.Is("messages, which must not change", f.Messages(), before)
	f.Is("pages", fmt.Sprint(list(all, 0, 2), list(all, 2, 2), list(all, 5, 2)), "[1 2] [3 4] []")
	f.Is("discarded by id", f.Discard(dialect.Filter{IDs: [][16]byte{m[4].ID, m[1].ID}}, 9), 2)
	f.Is("discarded by key", f.Discard(dialect.Filter{Key: m[0].Key}, 9), 1)
	f.Is("left", list(all, 0, 9), "[3 4]")
}
