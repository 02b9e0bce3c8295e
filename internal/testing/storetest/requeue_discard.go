package storetest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

func byTopic(topic string) dialect.Filter { return dialect.Filter{Topic: topic} }

// testRequeue checks that a key's requeued messages keep their order and precede newer
// ones.
func testRequeue(f *Fixture) {
	a := Key(0)
	f.InsertRun(a, 6)
	lease := f.Claim(1, "me")
	// Messages 1 to 3 are dead and do not block the key; 4 is in retry, 5 is held, 6 is ready.
	for i := 1; i <= 3; i++ {
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref(fmt.Sprintf("%s.%d", a, i)), Attempts: 9, Dead: true}}})
	}
	f.Settle(lease, dialect.Settlement{
		Failed: []dialect.Failure{{Ref: f.Ref(a + ".4"), Attempts: 2, Delay: time.Hour, Blocking: true}},
		Hold:   f.Refs(a + ".5"),
	})
	f.Is("parked", f.Parked(), []string{a + ".1:dead", a + ".2:dead", a + ".3:dead", a + ".4:retry*", a + ".5:held"})

	f.Is("messages changed with an empty filter", f.Requeue(dialect.Filter{}, 9), 0)
	f.Is("held messages requeued", f.Requeue(dialect.Filter{All: true, States: []string{dialect.Held}}, 9), 0)
	f.Is("messages requeued with a limit of 2", f.Requeue(dialect.Filter{All: true, States: []string{dialect.Dead}}, 2), 2)
	f.Is("parked", f.Parked(), []string{a + ".1:retry*", a + ".2:held", a + ".3:dead", a + ".4:held", a + ".5:held"})
	f.Is("attempts", f.attempts(), []string{"0", "0", "9", "2", "0"})
	f.Is("count for requeueing the third message", f.Requeue(dialect.Filter{Key: Message("", a).Key}, 9), 1)
	f.Is("messages requeued by a second call", f.Requeue(dialect.Filter{All: true}, 9), 0)
	f.Is("due", f.Due(dialect.Limit{Rows: 9}), []string{a + ".1", a + ".2", a + ".3", a + ".4", a + ".5"})

	// A waiting head becomes due at once, and keeps its attempts.
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(a + ".6"), FailedParked: []dialect.Failure{{Ref: f.ParkedRef(a + ".1"), Attempts: 3, Delay: time.Hour, Blocking: true}}})
	f.Insert(delayed(time.Hour, in(1, "later")))
	f.Is("due while the head waits", f.Due(dialect.Limit{Rows: 9}), "[]")
	f.Is("retry and scheduled messages requeued", f.Requeue(dialect.Filter{States: []string{dialect.Retry, dialect.Scheduled}}, 9), 2)
	f.Is("attempts", f.attempts(), "[3 0 0 2 0 0]")
	f.Is("due", f.Due(dialect.Limit{Rows: 9}), []string{a + ".1", a + ".2", a + ".3", a + ".4", a + ".5", a + ".6"})
	f.Is("surfaced", f.surface(f.DB, lease, 9), "1 true")
}

// testRequeueBefore requeues messages one by one, each older than its key's head.
func testRequeueBefore(f *Fixture) {
	for _, c := range []struct{ head, becomes, due string }{{"retry*", "held", "[a1 a2 a3 a4]"}, {"dead*", "dead*", "[a1 a2]"}} {
		f.Clear()
		f.Insert(lettered("a1 a2 a3 a4")...)
		f.park(f.Claim(1, "me"), "a1:dead a2:dead a3:"+c.head+" a4:held")
		for i, want := range []string{"a1:dead a2:retry*", "a1:retry* a2:held"} {
			id := f.ParkedRef(fmt.Sprint("a", 2-i)).ID
			f.Is("requeued", f.Requeue(dialect.Filter{IDs: [][16]byte{id}}, 9), 1)
			f.Is("parked", f.Parked(), "["+want+" a3:"+c.becomes+" a4:held]")
			f.Is("attempts", f.attempts(), []int{1 - i, 0, 1, 0})
		}
		f.Is("due", f.Due(dialect.Limit{Rows: 9}), c.due)
	}
	f.Is("dead heads requeued", f.Requeue(byTopic("a3"), 9), 1)
	f.Is("parked and attempts", fmt.Sprint(f.Parked(), f.attempts()), "[a1:retry* a2:held a3:held a4:held] [0 0 0 0]")
}

// testRequeueInFlight requeues a dead message while a newer one of its key is in flight and fails.
func testRequeueInFlight(f *Fixture) {
	f.Insert(lettered("a1 a2 a3 a4")...)
	lease := f.Claim(1, "me")
	check := func(want string) {
		f.Helper()
		blocked := f.Ready(1, 0, dialect.Limit{Rows: 1})[0].Blocked
		f.Is("parked, attempts, due, blocked", fmt.Sprint(f.Parked(), f.attempts(), f.Due(dialect.Limit{Rows: 9}), blocked), want)
	}
	f.park(lease, "a1:dead")
	check("[a1:dead] [1] [] false")
	f.Is("requeued", f.Requeue(dialect.Filter{All: true}, 9), 1)
	check("[a1:retry*] [0] [a1] true")
	f.park(lease, "a2:retry* a3:held")
	check("[a1:retry* a2:held a3:held] [0 1 0] [a1 a2 a3] true")
	f.Settle(lease, dialect.Settlement{FailedParked: []dialect.Failure{failed(f.ParkedRef("a2"), "dead*")}})
	check("[a1:retry* a2:dead* a3:held] [0 1 0] [a1] true")
	f.Settle(lease, dialect.Settlement{PublishedParked: f.ParkedRefs("a1")})
	check("[a2:dead* a3:held] [1 0] [] true")
}

// testRequeueAcrossLanes checks that a call's limit counts the messages of all keys and lanes.
func testRequeueAcrossLanes(f *Fixture) {
	all := dialect.Filter{All: true}
	f.Insert(lettered("a1 b1 a2 a3 x")...)
	f.park(f.Claim(1, "me"), "a1:dead b1:dead a2:dead a3:dead x:dead")
	f.Is("requeued", f.Requeue(all, 9), 5)
	f.Is("parked and attempts", fmt.Sprint(f.Parked(), f.attempts()), "[a1:retry* b1:retry* a2:held a3:held x:retry] [0 0 0 0 0]")
	f.Is("due", slices.Sorted(slices.Values(f.Due(dialect.Limit{Rows: 9}))), "[a1 a2 a3 b1 x]")

	f.Clear()
	for lane := range Lanes {
		f.Fill(lane, 3)
		f.park(f.Claim(lane, "me"), "0:dead 1:dead 2:dead")
	}
	f.Is("requeued with a limit", f.Requeue(all, 4), 4)
	f.Is("retries", f.Count(`SELECT COUNT(*) FROM {parked} WHERE state = {retry}`), 4)
	f.Is("discarded with a limit", f.Discard(dialect.Filter{States: []string{dialect.Dead}}, 4), 4)
	f.Is("requeued without reaching the limit", f.Requeue(all, 99), 4)
	f.Is("discarded without reaching the limit", f.Discard(all, 99), 8)
	f.Is("done", f.List(`SELECT outcome, COUNT(*), COUNT(DISTINCT id) FROM {done} GROUP BY outcome`), "[discarded 12 12]")
}

// testRequeueBetweenHeads requeues a message between two blocking rows of its key.
func testRequeueBetweenHeads(f *Fixture) {
	a := Key(0)
	f.InsertRun(a, 4)
	lease := f.Claim(1, "me")
	f.Park(lease, true, a+".1", a+".2", a+".3")
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(a + ".4")})
	f.Is("count for requeueing the second message", f.Requeue(byTopic(a+".2"), 9), 1)
	f.Is("parked", f.Parked(), []string{a + ".1:dead*", a + ".2:held", a + ".3:dead*", a + ".4:held"})
	f.Is("due", f.Due(dialect.Limit{Rows: 9}), []string{})
	f.Is("count for requeueing the first message", f.Requeue(byTopic(a+".1"), 9), 1)
	f.Is("parked", f.Parked(), []string{a + ".1:retry*", a + ".2:held", a + ".3:dead*", a + ".4:held"})
	f.Is("due", f.Due(dialect.Limit{Rows: 9}), []string{a + ".1", a + ".2"})
	f.Settle(lease, dialect.Settlement{PublishedParked: f.ParkedRefs(a + ".1")})
	f.Is("parked", f.Parked(), []string{a + ".2:retry*", a + ".3:dead*", a + ".4:held"})
	f.Settle(lease, dialect.Settlement{PublishedParked: f.ParkedRefs(a + ".2")})
	f.Is("parked", f.Parked(), []string{a + ".3:dead*", a + ".4:held"})
	f.Is("count for discarding the third message", f.Discard(byTopic(a+".3"), 9), 1)
	f.Is("parked", f.Parked(), []string{a + ".4:retry*"})
}

// testRequeueScheduled checks that Requeue makes a delayed message due, and that messages
// without a key do not hold each other.
func testRequeueScheduled(f *Fixture) {
	later := Message("later", Key(0))
	later.Delay = time.Hour
	other := Message("other", "")
	other.Lane = 3
	f.Insert(later, Message("x", ""), Message("y", ""), other)
	f.Park(f.Claim(1, "me"), true, "x", "y")
	f.Park(f.Claim(3, "me"), false, "other")
	f.Exec(`UPDATE {parked} SET available_at = `+f.fromNow(time.Hour)+` WHERE topic = {arg}`, Text("other"))
	f.Is("requeued", f.Requeue(dialect.Filter{All: true}, 9), 4)
	f.Is("parked", f.Parked(), []string{"x:retry", "y:retry", "other:retry", "later:scheduled"})
	f.Is("attempts", f.attempts(), []string{"0", "0", "3"})
	f.Is("due", f.Count(`SELECT COUNT(*) FROM {parked} WHERE available_at <= {now}`), 4)
}

// testDiscard checks that Discard archives a message and releases the messages held behind it.
func testDiscard(f *Fixture) {
	a := Key(0)
	f.InsertRun(a, 3)
	later, other := Message("later", ""), Message("other", "")
	later.Delay, later.Lane, other.Lane = time.Hour, 2, 3
	f.Insert(later, other)
	lease := f.Claim(1, "me")
	f.Park(lease, true, a+".1")
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(a+".2", a+".3")})
	f.Is("messages changed with an empty filter", f.Discard(dialect.Filter{DoneWithin: time.Hour}, 9), 0)
	f.Is("count for discarding the dead head", f.Discard(dialect.Filter{States: []string{dialect.Dead}}, 9), 1)
	f.Is("parked", f.Parked(), []string{a + ".2:retry*", a + ".3:held", "later:scheduled"})
	f.Is("done", f.List(`SELECT topic, outcome, attempts, reason FROM {done}`), []string{a + ".1 discarded 3 no"})
	// The relay reads the key as blocked before the discard, but parks the new message as held after the discard.
	f.Insert(Message(a+".4", a))
	f.Is("count for discarding the whole key", f.Discard(dialect.Filter{Key: Message("", a).Key}, 9), 2)
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(a + ".4")})
	f.Is("parked", f.Parked(), []string{a + ".4:retry*", "later:scheduled"})
	f.Is("messages discarded with a limit of 1", f.Discard(dialect.Filter{All: true}, 1), 1)
	f.Is("count for discarding the remaining messages", f.Discard(dialect.Filter{All: true}, 9), 1)
	f.Is("ready", f.ReadyTopics(), []string{"other"})

	// One call discards a head and the row behind it.
	f.Insert(lettered("b1 b2 b3")...)
	f.Park(lease, false, "b1")
	f.park(lease, "b2:held b3:held")
	f.Is("discarded by id", f.Discard(dialect.Filter{IDs: [][16]byte{f.ParkedRef("b1").ID, f.ParkedRef("b2").ID}}, 9), 2)
	f.Is("parked", f.Parked(), "[b3:retry*]")
	f.Is("done without a reason", f.List(`SELECT topic, outcome, attempts FROM {done} WHERE reason IS NULL AND seq IS NOT NULL ORDER BY seq`),
		[]string{a + ".2 discarded 0", a + ".3 discarded 0", a + ".4 discarded 0", "b2 discarded 0"})
	f.Is("done with a reason", f.List(`SELECT topic, seq, attempts, reason FROM {done} WHERE reason IS NOT NULL AND seq IS NOT NULL ORDER BY seq`),
		[]string{a + ".1 1 3 no", "b1 6 3 no"})
	f.Is("done without a seq", f.List(`SELECT topic, outcome, attempts FROM {done} WHERE seq IS NULL`), "[later discarded 0]")
}

// testOperatorWaitsForTheLane discards during a settle. Discard must see what the settle
// parked.
func testOperatorWaitsForTheLane(f *Fixture) {
	f.needRowLocks()
	a := Key(0)
	f.InsertRun(a, 3)
	lease := f.Claim(1, "me")
	f.Park(lease, true, a+".1")
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(a + ".2")})
	first := f.Lock(`UPDATE {lane} SET served_at = {now} WHERE lane = 1`)
	c := f.start(f.insist(func() (bool, error) {
		_, err := f.Store.Discard(context.WithoutCancel(f.Context()), f.DB, dialect.Filter{All: true}, 9)
		return true, err
	}))
	f.Is("the call waits for the lock", f.waits(c, first), true)
	for _, text := range []string{
		`INSERT INTO {parked} (lane, seq, id, topic, {key}, key_hash, type, state{, extra}) SELECT lane, seq, id, topic, {key}, key_hash, type, {held}{, value} FROM {ready}`,
		`DELETE FROM {ready}`,
	} {
		f.ExecIn(first, text)
	}
	f.OK(first.Commit())
	f.result(c)
	f.Is("discarded", f.Count(`SELECT COUNT(*) FROM {done}`), 3)
	f.Is("parked", f.Parked(), []string{})
}
