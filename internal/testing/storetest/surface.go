package storetest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// testSurface checks that Surface moves messages in due order and keeps created_at. A message whose
// id is already ready must become dead.
func testSurface(f *Fixture) {
	var messages []dialect.Message
	for _, delay := range []time.Duration{3 * time.Minute, time.Minute, 2 * time.Minute, time.Hour} {
		m := Message(fmt.Sprint(delay), Key(0))
		m.Delay = delay
		messages = append(messages, m)
	}
	twin := messages[1]
	twin.Topic, twin.Delay = "twin", 0
	f.Insert(append(messages, twin)...)
	f.Exec(`UPDATE {parked} SET created_at = {past}, available_at = ` + f.add("available_at", -4*time.Minute))
	lease := f.Claim(1, "me")
	f.Is("messages moved by Surface, and lease held", f.surface(f.DB, lease, 2), "1 true")
	f.Is("messages moved by Surface, and lease held", f.surface(f.DB, lease, 9), "1 true")
	f.Is("ready", f.ReadyTopics(), []string{"twin", "2m0s", "3m0s"})
	f.Is("parked", f.Parked(), []string{"1m0s:dead", "1h0m0s:scheduled"})
	f.Is("reason", f.List(`SELECT reason FROM {parked} WHERE state = {dead}`), []string{f.Engine.TwinReason})
	f.Is("ready rows that kept created_at", f.Count(`SELECT COUNT(*) FROM {ready} WHERE created_at = {past}`), 2)
	f.Is("ready rows with an old ready_at", f.Count(`SELECT COUNT(*) FROM {ready} WHERE ready_at < `+f.fromNow(-time.Hour)), 0)

	// The dead message can be requeued.
	f.Is("requeued", f.Requeue(dialect.Filter{All: true, States: []string{dialect.Dead}}, 9), 1)
	if f.Engine.RetriesTwin {
		f.Is("due", f.Due(dialect.Limit{Rows: 9}), []string{"1m0s"})
		return
	}
	f.Is("parked", f.Parked(), []string{"1m0s:scheduled", "1h0m0s:scheduled"})
	// A message with the same id is still ready, so the requeued one becomes dead again. Once that
	// message is gone, Surface succeeds.
	f.Is("messages moved by Surface, and lease held", f.surface(f.DB, lease, 9), "0 true")
	f.Settle(lease, dialect.Settlement{Published: f.Refs("twin")})
	f.Is("requeued", f.Requeue(dialect.Filter{All: true, States: []string{dialect.Dead}}, 9), 1)
	f.Is("messages moved by Surface, and lease held", f.surface(f.DB, lease, 9), "1 true")
}

// testSurfaceTwins checks that only one of two dead rows with the same id can be scheduled again.
func testSurfaceTwins(f *Fixture) {
	if f.Engine.RetriesTwin {
		f.Skip("the engine retries such rows")
	}
	m, lease, all := Message("m", Key(0)), f.Claim(1, "me"), dialect.Filter{All: true}
	f.Insert(m)
	for range 2 {
		f.Insert(delayed(time.Nanosecond, m))
		f.Is("surfaced beside a ready twin", f.surface(f.DB, lease, 9), "0 true")
	}
	f.Settle(lease, dialect.Settlement{Published: f.Refs("m")})
	f.Is("requeued by two calls", []int{f.Requeue(all, 9), f.Requeue(all, 9)}, "[1 0]")
	f.Is("surfaced", f.surface(f.DB, lease, 9), "1 true")
	f.Is("parked", f.Parked(), "[m:dead]")
}

// SurfaceSkipsOpenProducer checks that Surface skips a due message whose id an open
// transaction has inserted, and moves the others. It is not part of [Run], because some
// engines return a conflict instead.
func SurfaceSkipsOpenProducer(f *Fixture) {
	due, other := Message("due", Key(0)), Message("other", Key(1))
	due.Delay, other.Delay = time.Nanosecond, time.Microsecond
	f.Insert(due, other)
	lease := f.Claim(1, "me")
	surface := func(want string) {
		f.Helper()
		ctx, cancel := context.WithTimeout(f.Context(), await.Patience)
		defer cancel()
		moved, ok, err := f.Store.Surface(ctx, f.DB, lease, 9)
		f.OK(err)
		f.Is("surfaced", fmt.Sprint(moved, ok), want)
	}
	twin := due
	twin.Topic, twin.Delay = "twin", 0
	producer := f.Begin()
	f.OK(f.Store.Insert(f.Context(), producer, []dialect.Message{twin}))
	surface("1 true")
	surface("0 true")
	f.Is("parked", f.Parked(), []string{"due:scheduled"})
	f.OK(producer.Rollback())
	surface("1 true")
	f.Is("ready", f.ReadyTopics(), []string{"other", "due"})

	// If the producer commits, the due message becomes dead.
	f.Clear()
	lease = f.Claim(1, "me")
	f.Insert(due)
	producer = f.Begin()
	f.OK(f.Store.Insert(f.Context(), producer, []dialect.Message{twin}))
	surface("0 true")
	f.OK(producer.Commit())
	surface("0 true")
	f.Is("parked", f.Parked(), []string{"due:dead"})

	// Without the lease nothing is surfaced, whether anything is due or not.
	lease.Epoch++
	surface("0 false")
}

// testSurfaceOneLane checks that Surface moves only the due scheduled messages of its lane.
func testSurfaceOneLane(f *Fixture) {
	one, twin := in(1, "1"), in(1, "twin")
	lease := f.Claim(1, "me")
	copies := func() {
		f.Insert(withID(one.ID, in(1, "x")), withID(twin.ID, in(1, "y")))
		f.park(lease, "x:dead y:dead")
	}
	soon := func(m dialect.Message) dialect.Message { return delayed(time.Nanosecond, m) }
	f.Insert(withID(lowestID, in(1, "lowest")), withID(highestID, in(1, "highest")), in(1, "retry"))
	f.park(lease, "retry:retry")
	copies()
	f.Insert(soon(in(0, "low")), soon(one), soon(twin), soon(in(1, "2")), soon(in(1, "3")), soon(in(2, "high")), delayed(time.Hour, in(1, "later")))
	copies()
	f.Insert(twin)
	f.Is("result of Surface with a limit", f.surface(f.DB, lease, 3), "2 true")
	f.Is("result of Surface for the remaining messages", f.surface(f.DB, lease, 9), "1 true")
	f.Is("ready", f.ReadyTopics(), "[lowest highest twin 1 2 3]")
	f.Is("parked", slices.Sorted(slices.Values(f.Parked())), "[high:scheduled later:scheduled low:scheduled retry:retry twin:dead x:dead x:dead y:dead y:dead]")
	f.Is("messages that died because their id was ready", f.List(`SELECT topic FROM {parked} WHERE reason = {arg}`, Text(f.Engine.TwinReason)), "[twin]")
}
