package storetest

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling/lookout"
)

// schedule adds n messages to a lane, which are due after the delay.
func (f *Fixture) schedule(lane, n int, delay time.Duration) {
	f.Helper()
	jobs := make([]dialect.Message, n)
	for i := range jobs {
		jobs[i] = delayed(delay, in(lane, "job"))
	}
	f.Insert(jobs...)
}

// testNextDue checks which parked messages end a database's sleep. Each step adds an earlier one.
func testNextDue(f *Fixture) {
	const day = 24 * time.Hour
	box := f.bound()
	next := func() time.Duration {
		due, err := lookout.NextDue(f.Context(), box, f.DB)
		f.OK(err)
		return due
	}
	f.Is("an empty outbox", next(), lookout.Never)
	f.Insert(lettered("a1 a2 d s x")...)
	lease := f.Claim(1, "me")
	f.shelve(lease, 0, "s")
	f.park(lease, "a1:dead* a2:held d:dead")
	f.Is("shelved, dead and held messages", next(), lookout.Never)

	f.schedule(2, 1, frozen.LossDelay)
	f.Is("a notice", next().Round(day), frozen.LossDelay)
	f.schedule(0, 100, 9*day)
	f.schedule(0, 1, 8*day)
	f.Is("the newest of many in a lane", next().Round(day), 8*day)
	f.schedule(Lanes-1, 1, 6*day)
	f.Is("the last lane", next().Round(day), 6*day)
	f.settleOnly(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("x"), Delay: 5 * day}}})
	f.Is("a retry", next().Round(day), 5*day)
	f.settleOnly(lease, dialect.Settlement{FailedParked: []dialect.Failure{{Ref: f.ParkedRefs("x")[0], Delay: -day}}})
	f.Is("an overdue retry", next().Round(day), -day)
}

// testNextDueReadsFew checks that the cost of finding the next due time does not grow with the scheduled messages.
func testNextDueReadsFew(f *Fixture) {
	conn, box := f.metered(), f.bound()
	readsAfter := func(n int) int64 {
		f.schedule(0, n, time.Hour)
		f.schedule(2, n, time.Hour)
		return f.parkedReads(conn, "NextDue", func() error {
			_, err := lookout.NextDue(f.Context(), box, conn)
			return err
		})
	}
	few := readsAfter(100)
	many := readsAfter(1900)
	f.Logf("%d reads beside 200 messages, and %d beside 4000", few, many)
	if many > few*3/2+5 {
		f.Error("the reads grow with the messages")
	}
}
