package storetest

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testReplay checks that Replay starts with the oldest message, and ends even though its messages are
// archived again meanwhile.
func testReplay(f *Fixture) {
	a := Key(0)
	f.InsertRun(a, 5)
	lease := f.Claim(1, "me")
	all := f.ReadyTopics()
	f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs(all...)})
	f.Exec(`UPDATE {done} SET created_at = {past}`)
	var cursor *dialect.Cursor
	var got []string
	for calls := 1; ; calls++ {
		n, next, err := f.Store.Replay(f.Context(), f.DB, dialect.Filter{All: true}, cursor, 2)
		f.OK(err)
		f.Is("replayed", n, []int{0, 2, 2, 1}[calls])
		f.tick() // a replay includes what is archived at the instant of its start
		ready := f.ReadyTopics()
		got = append(got, ready...)
		f.Is("ready rows that are marked as replays", f.Count(`SELECT COUNT(*) FROM {ready} WHERE replay = 1 AND created_at = {past} AND ready_at > `+f.fromNow(-time.Hour)), len(ready))
		f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs(ready...)})
		if next == nil {
			f.Is("number of calls", calls, 3)
			break
		}
		cursor = next
	}
	f.Is("order", got, all)
	f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 10)

	// Each id is now in done twice, and is replayed once.
	n, next, err := f.Store.Replay(f.Context(), f.DB, dialect.Filter{Key: Message("", a).Key}, nil, 100)
	f.OK(err)
	f.Is("replayed", fmt.Sprint(n, next), "5 <nil>")
	n, _, err = f.Store.Replay(f.Context(), f.DB, dialect.Filter{All: true}, nil, 100)
	f.OK(err)
	f.Is("ready already", n, 0)
	n, _, err = f.Store.Replay(f.Context(), f.DB, dialect.Filter{States: []string{dialect.Dead}}, nil, 100)
	f.OK(err)
	f.Is("messages changed with an empty filter", n, 0)
}

// testReplayFilters checks what filters select, and that each replay of a message has the next number.
func testReplayFilters(f *Fixture) {
	bill, keyed := in(2, "bills"), Message("keyed", Key(0))
	f.Insert(in(1, "x"), bill, keyed)
	replay := func(filter dialect.Filter, want int) {
		f.Helper()
		for _, lane := range []int{1, 2} {
			f.settleOnly(f.Claim(lane, "me"), dialect.Settlement{Archive: true, Published: RefsOf(f.Ready(lane, 0, dialect.Limit{Rows: 9}))})
		}
		f.Is(fmt.Sprintf("replay of %+v", filter), fmt.Sprint(f.Store.Replay(f.Context(), f.DB, filter, nil, 99)), fmt.Sprint(want, " <nil> <nil>"))
	}
	for _, filter := range []dialect.Filter{{}, {DoneBefore: time.Hour}, {Topic: "none"}} {
		replay(filter, 0)
	}
	replay(dialect.Filter{Key: keyed.Key, IDs: [][16]byte{keyed.ID, bill.ID}}, 1)
	for bill.Replay = 1; bill.Replay <= 2; bill.Replay++ {
		replay(byTopic("bills"), 1)
		f.Is("the replayed message", f.Ready(2, 0, dialect.Limit{Rows: 1})[0].Message, bill)
	}
	replay(dialect.Filter{All: true}, 3)
}

// testReplayNewestRow checks that an id with several done rows is replayed once, from the
// newest row that the filter selects.
func testReplayNewestRow(f *Fixture) {
	lease := f.Claim(1, "me")
	m := Message("first", "")
	for i, topic := range []string{"first", "second", "third"} {
		m.Topic = topic
		f.Insert(m)
		f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs(topic)})
		f.Exec(`UPDATE {done} SET done_at = `+f.fromNow(time.Duration(i-3)*time.Hour)+` WHERE topic = {arg}`, Text(topic))
	}
	for before, want := range map[time.Duration]string{0: "third", 90 * time.Minute: "second"} {
		f.Exec(`DELETE FROM {ready}`)
		total, cursor := 0, (*dialect.Cursor)(nil)
		for {
			n, next, err := f.Store.Replay(f.Context(), f.DB, dialect.Filter{All: true, DoneBefore: before}, cursor, 1)
			f.OK(err)
			total += n
			if cursor = next; cursor == nil {
				break
			}
		}
		f.Is("replayed", total, 1)
		f.Is(fmt.Sprint("before ", before), f.ReadyTopics(), []string{want})
	}
}

// testReplayBounds selects by age.
func testReplayBounds(f *Fixture) {
	for _, hours := range []int{1, 3, 5} {
		f.Insert(Message(fmt.Sprint(hours), ""))
		f.Settle(f.Claim(1, "me"), dialect.Settlement{Archive: true, Published: f.Refs(fmt.Sprint(hours))})
		f.Exec(`UPDATE {done} SET done_at = `+f.fromNow(time.Duration(-hours)*time.Hour)+` WHERE topic = {arg}`, Text(fmt.Sprint(hours)))
	}
	for _, c := range []struct {
		within, before time.Duration
		want           []string
	}{
		{4 * time.Hour, 0, []string{"3", "1"}},
		{0, 4 * time.Hour, []string{"5"}},
		{4 * time.Hour, 2 * time.Hour, []string{"3"}},
		{24 * time.Hour, 0, []string{"5", "3", "1"}},
		{time.Minute, 0, []string{}},
		{1<<63 - 1, time.Nanosecond, []string{"5", "3", "1"}},
	} {
		f.Exec(`DELETE FROM {ready}`)
		_, _, err := f.Store.Replay(f.Context(), f.DB, dialect.Filter{DoneWithin: c.within, DoneBefore: c.before}, nil, 100)
		f.OK(err)
		f.Is(fmt.Sprintf("within %v, before %v", c.within, c.before), f.ReadyTopics(), c.want)
	}
}

// testPurge checks that Purge deletes the oldest rows up to its limit, and skips locked
// ones.
func testPurge(f *Fixture) {
	f.InsertRun(Key(0), 6)
	f.Settle(f.Claim(1, "me"), dialect.Settlement{Archive: true, Published: f.Refs(f.ReadyTopics()...)})
	for pos := 1; pos <= 6; pos++ {
		f.Exec(`UPDATE {done} SET done_at = `+f.add("done_at", time.Duration(pos-10)*time.Hour)+` WHERE pos = {arg}`, pos)
	}
	purge := func(olderThan time.Duration, limit int) int {
		n, err := f.Store.Purge(f.Context(), f.DB, olderThan, limit)
		f.OK(err)
		return n
	}
	f.Is("rows purged when none is old enough", purge(24*time.Hour, 9), 0)
	left, unlock := "[3 4 5 6]", func() error { return nil }
	if f.hasRowLocks() {
		left, unlock = "[1 4 5 6]", f.Lock(`UPDATE {done} SET attempts = attempts WHERE pos = 1`).Rollback
	}
	f.Is("rows purged with a limit of 2", purge(0, 2), 2)
	f.Is("rows left in done", f.List(`SELECT pos FROM {done} {no lock} ORDER BY pos`), left)
	f.OK(unlock())
	f.Is("rows purged by age", purge(5*time.Hour-time.Minute, 9), 3)
	f.Is("rows left in done", f.List(`SELECT pos FROM {done} ORDER BY pos`), []string{"6"})

	f.Insert(lettered("a1 x")...)
	f.park(f.Claim(1, "me"), "a1:dead*")
	f.Exec(`UPDATE {ready} SET created_at = {past}, ready_at = {past}`)
	f.Exec(`UPDATE {parked} SET created_at = {past}, parked_at = {past}`)
	f.Is("rows purged beside old messages that wait", purge(0, 9), 1)
	f.Is("waiting", f.Waiting(), "[a1 x]")
}

// testClaimPurge checks that one caller in each interval gets to purge.
func testClaimPurge(f *Fixture) {
	claim := func() (bool, error) { return f.Store.ClaimPurge(f.Context(), f.DB, time.Hour) }
	for range 2 {
		f.Is("claims that succeeded among eight", f.winners(8, claim), 1)
		f.Is("claim within the hour", fmt.Sprint(claim()), "false <nil>")
		f.Exec(`UPDATE {meta} SET purge_at = ` + f.add("purge_at", -time.Hour))
	}
}

// CheckPartitionedDone purges and replays in a done table that is partitioned at the start of
// 2020. It calls arrange, if set, once both partitions have rows.
func (f *Fixture) CheckPartitionedDone(arrange func()) {
	f.InsertRun(Key(0), 6)
	all := f.ReadyTopics()
	f.Settle(f.Claim(1, "me"), f.published(0, len(all)))
	f.Exec(`UPDATE {done} SET done_at = '2019-01-01' WHERE pos <= 3`)
	if arrange != nil {
		arrange()
	}
	n, err := f.Store.Purge(f.Context(), f.DB, 0, 2)
	f.OK(err)
	f.Is("purged", n, 2)
	f.Is("rows left in done", f.List(`SELECT topic FROM {done} ORDER BY done_at, pos`), all[2:])
	var cursor *dialect.Cursor
	for _, want := range []int{3, 1} {
		n, cursor, err = f.Store.Replay(f.Context(), f.DB, dialect.Filter{All: true}, cursor, 3)
		f.OK(err)
		f.Is("replayed", n, want)
	}
	f.Is("ready", f.ReadyTopics(), all[2:])
}
