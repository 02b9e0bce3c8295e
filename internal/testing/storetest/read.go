package storetest

import (
	"fmt"
	"math"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testPoll checks that Poll finds each kind of work, and returns the least recently served
// lane first.
func testPoll(f *Fixture) {
	poll := func(owner string, limit int) []int {
		list, err := f.Store.Poll(f.Context(), f.DB, owner, limit)
		f.OK(err)
		return LanesOf(list)
	}
	pending := func(owner string) string {
		work, held, err := f.Store.Pending(f.Context(), f.DB, owner)
		f.OK(err)
		return fmt.Sprint(work, held)
	}
	f.Is("Poll and Pending on an empty outbox", fmt.Sprint(poll("me", 9), " ", pending("me")), "[] false false")
	for lane, delay := range []time.Duration{0, time.Nanosecond, time.Hour} {
		m := Message("x", "")
		m.Lane, m.Delay = lane, delay
		f.Insert(m)
	}
	m := Message("retry", "")
	m.Lane = 3
	f.Insert(m)
	lease := f.Claim(3, "me")
	f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("retry"), Attempts: 1}}})
	f.OK(f.Store.Release(f.Context(), f.DB, lease))
	list, err := f.Store.Poll(f.Context(), f.DB, "me", 9)
	f.OK(err)
	f.Is("ready, scheduled and retry", list, []dialect.Candidate{{Lane: 0}, {Lane: 1, Due: true}, {Lane: 3, Epoch: 1, Due: true}})
	f.Is("Poll with a limit of 2", poll("me", 2), []int{0, 1})
	lease = f.Claim(0, "me")
	f.Settle(lease, dialect.Settlement{})
	f.Is("Poll after a lane was served", poll("me", 9), []int{1, 3, 0})
	// The clock was set back after lane 1 was served.
	f.Exec(`UPDATE {lane} SET served_at = ` + f.fromNow(time.Hour) + ` WHERE lane = 1`)
	f.Exec(`UPDATE {lane} SET served_at = ` + f.fromNow(-time.Hour) + ` WHERE lane = 3`)
	f.Is("Poll after the clock was set back", poll("me", 9), []int{1, 3, 0})
	f.Is("Poll by a relay that does not own the leased lane", poll("you", 9), []int{1, 3})
	f.Is("result of Pending", pending("me")+" "+pending("you"), "true false true true")
	f.Exec(`DELETE FROM {ready}`)
	f.Exec(`UPDATE {parked} SET available_at = ` + f.fromNow(time.Hour))
	f.Is("Poll and Pending when no message is due yet", fmt.Sprint(poll("me", 9), " ", pending("you")), "[] false true")
	f.Exec(`UPDATE {parked} SET state = {dead}, available_at = NULL, seq = 1{, extra = value}`)
	f.Is("Poll and Pending with only dead messages waiting", fmt.Sprint(poll("me", 9), " ", pending("me")), "[] false false")

	f.Clear()
	f.Exec(`UPDATE {lane} SET served_at = {past}`)
	f.Insert(in(0, "ready"), in(0, "retry"), in(2, "x"))
	lease = f.Claim(0, "me")
	f.Is("Poll after a claim, which counts as serving the lane", poll("me", 9), []int{2, 0})
	f.Exec(`UPDATE {lane} SET lease_until = {past}`)
	f.Is("Poll after another's lease has ended", poll("you", 9), []int{2, 0})
	f.park(lease, "retry:retry")
	list, err = f.Store.Poll(f.Context(), f.DB, "me", 9)
	f.OK(err)
	f.Is("a ready message beside a due one", list, []dialect.Candidate{{Lane: 2}, {Lane: 0, Epoch: lease.Epoch, Due: true, Owned: true}})
}

// testPending checks each kind of work alone, and that a lease stops counting when it ends.
func testPending(f *Fixture) {
	check := func(what, want string) {
		f.Helper()
		f.Is("work, held and error "+what, fmt.Sprint(f.Store.Pending(f.Context(), f.DB, "you")), want+" <nil>")
	}
	f.Insert(lettered("a")...)
	check("with a ready message", "true false")
	lease := f.Claim(1, "me")
	f.park(lease, "a:retry*")
	check("with a due retry", "true true")
	f.Settle(lease, dialect.Settlement{FailedParked: []dialect.Failure{failed(f.ParkedRef("a"), "dead*")}})
	check("with a dead message", "false true")
	f.Exec(`UPDATE {lane} SET lease_until = {past}`)
	check("after the lease has ended", "false false")
}

// testPollOwned checks that Poll tells a released lane from one that still names an owner. An
// engine may poll in another way during a backlog.
func testPollOwned(f *Fixture) {
	f.OK(f.Store.Release(f.Context(), f.DB, f.Claim(1, "me")))
	f.Claim(2, "me")
	f.Claim(3, " ")
	f.Exec(`UPDATE {lane} SET lease_until = {past} WHERE lane = 3`)
	for _, n := range []int{1, 100} {
		for lane := range Lanes {
			f.Fill(lane, n)
		}
		list, err := f.Store.Poll(f.Context(), f.DB, "me", 9)
		f.OK(err)
		owned := map[int]bool{}
		for _, c := range list {
			owned[c.Lane] = c.Owned
		}
		f.Is("unused, released, own and expired lane", owned, map[int]bool{0: false, 1: false, 2: true, 3: true})
	}
}

// testDueFailures checks that Due says how long each row has been due, and why it last failed.
func testDueFailures(f *Fixture) {
	start := time.Now()
	f.Insert(lettered("a1 a2 a3 x y")...)
	lease, odd := f.Claim(1, "me"), "it's \"ä😀\" \\ "
	f.Settle(lease, dialect.Settlement{Hold: f.Refs("a3"), Failed: []dialect.Failure{
		{Ref: f.Ref("a2"), Blocking: true, Reason: "was the head"}, {Ref: f.Ref("x"), Reason: "first"}, {Ref: f.Ref("y")},
	}})
	f.Settle(lease, dialect.Settlement{
		Failed:       []dialect.Failure{{Ref: f.Ref("a1"), Blocking: true, Reason: odd}},
		FailedParked: []dialect.Failure{{Ref: f.ParkedRef("x"), Reason: "second"}},
	})
	for topic, overdue := range map[string]time.Duration{"a1": 72 * time.Hour, "x": 48 * time.Hour, "y": 24 * time.Hour} {
		f.Exec(`UPDATE {parked} SET available_at = `+f.fromNow(-overdue)+` WHERE topic = {arg}`, Text(topic))
	}
	rows, err := f.Store.Due(f.Context(), f.DB, 1, dialect.Limit{Rows: 9})
	f.OK(err)
	var got []string
	for _, r := range rows {
		days := r.Overdue.Round(24 * time.Hour)
		if off := (r.Overdue - days).Abs(); off > time.Since(start)+time.Minute || days == 0 && off != 0 {
			f.Fatalf("%s is overdue by %v, want %v", r.Topic, r.Overdue, days)
		}
		got = append(got, fmt.Sprint(r.Topic, " ", days.Hours(), " ", r.LastReason))
	}
	f.Is("hours overdue and reasons", got, []string{"a1 72 " + odd, "a2 0 was the head", "a3 0 ", "x 48 second", "y 24 "})
}

// testReady checks the limits of Ready, and that it marks blocked rows.
func testReady(f *Fixture) {
	a, b := Key(0), Key(1)
	f.InsertRun(a, 3)
	f.InsertRun(b, 2)
	f.Park(f.Claim(1, "me"), true, a+".1")
	read := func(after int64, limit dialect.Limit) (list []string) {
		rows, err := f.Store.Ready(f.Context(), f.DB, 1, after, limit)
		f.OK(err)
		for _, r := range rows {
			list = append(list, fmt.Sprintf("%s %t %d", r.Topic, r.Blocked, len(r.Payload)))
		}
		return list
	}
	all := []string{a + ".2 true 0", a + ".3 true 0", b + ".1 false 7", b + ".2 false 7"}
	budgets := map[int64]int{1: 1, 2: 1, 3: 2, 4: 2, 5: 3, 13: 3, 14: 4}
	if f.Engine.ReadsBlocked {
		all[0], all[1] = a+".2 true 7", a+".3 true 7"
		budgets = map[int64]int{1: 1, 9: 1, 10: 2, 18: 2, 19: 3, 27: 3, 28: 4}
	}
	f.Is("all ready rows", read(0, dialect.Limit{Rows: 9}), all)
	f.Is("ready rows after a seq", read(f.Seq(a+".3"), dialect.Limit{Rows: 9}), all[2:])
	f.Is("ready rows after the last", read(f.Seq(b+".2"), dialect.Limit{Rows: 2}), "[]")
	f.Is("ready rows with a row limit", read(0, dialect.Limit{Rows: 2}), all[:2])
	for bytes, want := range budgets {
		f.Is(fmt.Sprint(bytes, " bytes"), read(0, dialect.Limit{Rows: 9, Bytes: bytes}), all[:want])
	}
	rows, err := f.Store.Ready(f.Context(), f.DB, 2, 0, dialect.Limit{Rows: 9})
	f.OK(err)
	f.Is("number of rows in another lane", len(rows), 0)
}

// testDue checks the limits of Due, and that keys share them.
func testDue(f *Fixture) {
	a, b, c := Key(0), Key(1), Key(2)
	for _, key := range []string{a, b, c} {
		f.InsertRun(key, 5)
	}
	f.Insert(Message("free", ""))
	lease := f.Claim(1, "me")
	f.Park(lease, false, a+".1")
	f.Park(lease, false, b+".1")
	f.Park(lease, false, "free")
	f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref(c + ".1"), Attempts: 1, Delay: time.Hour, Blocking: true}}})
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(f.ReadyTopics()...)})
	for rows, want := range map[int][]string{
		1: {a + ".1"},
		3: {a + ".1", b + ".1", "free"},
		4: {a + ".1", b + ".1", "free"},
		5: {a + ".1", a + ".2", b + ".1", b + ".2", "free"},
		6: {a + ".1", a + ".2", b + ".1", b + ".2", "free"}, // the shares are equal
		7: {a + ".1", a + ".2", a + ".3", b + ".1", b + ".2", b + ".3", "free"},
		99: {
			a + ".1", a + ".2", a + ".3", a + ".4", a + ".5", b + ".1", b + ".2", b + ".3", b + ".4", b + ".5", "free",
		},
	} {
		f.Is(fmt.Sprintf("%d rows", rows), f.Due(dialect.Limit{Rows: rows}), want)
	}
	f.Is("a depth of 2", f.Due(dialect.Limit{Rows: 5, Depth: 2}), []string{a + ".1", a + ".2", a + ".3", b + ".1", b + ".2"})
	f.Is("a depth beyond the limit", f.Due(dialect.Limit{Rows: 3, Depth: 63}), []string{a + ".1", a + ".2", a + ".3"})
	f.Is("a depth beyond the keys", f.Due(dialect.Limit{Rows: 11, Depth: 63}), f.Due(dialect.Limit{Rows: 99}))
	size := int64(len(`{"a":1}`) + len(`{}`))
	for bytes, want := range map[int64]int{1: 1, size: 1, size + 1: 2, 2 * size: 2, 1 << 40: 11} {
		f.Is(fmt.Sprintf("%d bytes", bytes), len(f.Due(dialect.Limit{Rows: 99, Bytes: bytes})), want)
	}
	f.Exec(`UPDATE {parked} SET available_at = {past} WHERE topic = {arg}`, Text(b+".1"))
	f.Is("the longest due first", f.Due(dialect.Limit{Rows: 2}), []string{b + ".1", a + ".1"})
	f.Exec(`UPDATE {parked} SET available_at = `+f.fromNow(-time.Hour)+` WHERE topic = {arg}`, Text("free"))
	f.Is("a row without a key between two keys", f.Due(dialect.Limit{Rows: 5}), []string{b + ".1", b + ".2", "free", a + ".1", a + ".2"})
	f.Is("an exact limit", f.Due(dialect.Limit{Rows: 11}), f.Due(dialect.Limit{Rows: 99}))
}

// testExceptedKeys checks that reads leave out the keys of Limit.Except, and do not count their rows
// toward the row or byte limit.
func testExceptedKeys(f *Fixture) {
	a, b, c := Key(0), Key(1), Key(2)
	f.InsertRun(a, 5)
	f.InsertRun(b, 2)
	f.InsertRun(c, 2)
	f.Insert(Message("free", ""))
	except := []int64{dialect.KeyHash(c), math.MinInt64, dialect.KeyHash(a), 0, dialect.KeyHash(b) ^ 1, math.MaxInt64}
	ready := func(after int64, rows int, bytes int64) []string {
		got, err := f.Store.Ready(f.Context(), f.DB, 1, after, dialect.Limit{Rows: rows, Bytes: bytes, Except: except})
		f.OK(err)
		return Topics(got)
	}
	want := []string{b + ".1", b + ".2", "free"}
	f.Is("ready", ready(0, 9, 0), want)
	f.Is("ready rows with a row limit", ready(0, 2, 0), want[:2])
	f.Is("ready rows with a byte limit", ready(0, 9, 10), want[:2])
	f.Is("ready rows after a seq", ready(f.Seq(b+".1"), 9, 0), want[1:])

	lease := f.Claim(1, "me")
	for _, head := range []string{a + ".1", b + ".1", c + ".1", "free"} {
		f.Park(lease, false, head)
	}
	rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: 9, Except: except})
	f.OK(err)
	f.Is("Ready returns one blocked row", len(rows) == 1 && rows[0].Blocked, true)
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(f.ReadyTopics()...)})
	f.Is("due", f.Due(dialect.Limit{Rows: 9, Except: except}), want)
	f.Is("due rows with a limit of 1", f.Due(dialect.Limit{Rows: 1, Except: except}), want[:1])
}

// CheckLongExcept reads with one excepted key, and with more keys than an SQL list may hold.
func (f *Fixture) CheckLongExcept() {
	f.Insert(Message("busy", Key(0)), Message("keyless", ""), Message("busy too", Key(0)), Message("free", Key(1)))
	for _, others := range []int{0, 1001} {
		except := append(make([]int64, others), dialect.KeyHash(Key(0)))
		rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: 2, Except: except})
		f.OK(err)
		f.Is("number of rows", len(rows), 2)
		f.Is("topics", []string{rows[0].Topic, rows[1].Topic}, []string{"keyless", "free"})
	}
}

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
