package storetest

import (
	"context"
	"fmt"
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
	f.Is("attempts", f.List(`SELECT attempts FROM {parked} ORDER BY seq`), []string{"0", "0", "9", "2", "0"})
	f.Is("count for requeueing the third message", f.Requeue(dialect.Filter{Key: Message("", a).Key}, 9), 1)
	f.Is("messages requeued by a second call", f.Requeue(dialect.Filter{All: true}, 9), 0)
	f.Is("due", f.Due(dialect.Limit{Rows: 9}), []string{a + ".1", a + ".2", a + ".3", a + ".4", a + ".5"})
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
	f.Is("attempts", f.List(`SELECT attempts FROM {parked} WHERE seq IS NOT NULL ORDER BY seq`), []string{"0", "0", "3"})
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
