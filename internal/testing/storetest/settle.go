package storetest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testTurn follows messages through one turn of a relay.
func testTurn(f *Fixture) {
	a, b := Key(0), Key(1)
	f.InsertRun(a, 3)
	f.InsertRun(b, 2)
	f.Insert(Message("free", ""))

	got, err := f.Store.Poll(f.Context(), f.DB, "me", 10)
	f.OK(err)
	f.Is("lanes with work", LanesOf(got), []int{1})
	lease := f.Claim(1, "me")

	rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: 10})
	f.OK(err)
	f.Is("ready", Topics(rows), []string{a + ".1", a + ".2", a + ".3", b + ".1", b + ".2", "free"})

	// The first message of key a fails, and the key's later messages are held. The other keys' messages are published.
	f.Settle(lease, dialect.Settlement{
		Archive:   true,
		Published: f.Refs(b+".1", b+".2", "free"),
		Failed:    []dialect.Failure{{Ref: f.Ref(a + ".1"), Attempts: 1, Blocking: true, Reason: "no"}},
		Hold:      f.Refs(a+".2", a+".3"),
	})
	f.Is("ready after", f.ReadyTopics(), []string{})
	f.Is("parked", f.Parked(), []string{a + ".1:retry*", a + ".2:held", a + ".3:held"})
	f.Is("done", f.List(`SELECT topic, outcome, attempts FROM {done} ORDER BY pos`),
		[]string{b + ".1 published 1", b + ".2 published 1", "free published 1"})
	f.Is("due", f.Due(dialect.Limit{Rows: 10}), []string{a + ".1", a + ".2", a + ".3"})
	f.Is("due, two rows", f.Due(dialect.Limit{Rows: 2}), []string{a + ".1", a + ".2"})

	// Once two messages are published, the third becomes the key's head.
	f.Settle(lease, dialect.Settlement{Archive: true, PublishedParked: f.ParkedRefs(a+".1", a+".2")})
	f.Is("parked", f.Parked(), []string{a + ".3:retry*"})
	f.Is("done", f.List(`SELECT topic, attempts FROM {done} WHERE {key} = {arg} ORDER BY pos`, Text(a)),
		[]string{a + ".1 2", a + ".2 1"})
	f.Settle(lease, dialect.Settlement{PublishedParked: f.ParkedRefs(a + ".3")})
	f.Is("parked", f.Parked(), []string{})
	f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 5)

	_, held, err := f.Store.Pending(f.Context(), f.DB, "other")
	f.OK(err)
	f.Is("Pending reports a leased lane", held, true)
	f.OK(f.Store.Release(f.Context(), f.DB, lease))
	ok, err := f.Store.Extend(f.Context(), f.DB, lease, time.Hour)
	f.OK(err)
	f.Is("extended after release", ok, false)
}

// testSettleMoves names rows in reverse order, and checks the parked and done rows that they become.
func testSettleMoves(f *Fixture) {
	const odd = `<"ünï" & '\u0000'>`
	f.Insert(lettered("a1 a2 b1 x c1 c2 c3 d1 d2")...)
	lease, aged := f.Claim(1, "me"), f.Stopwatch()
	f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs("x", "a1"), Hold: f.Refs("c3", "c2"), Failed: []dialect.Failure{
		{Ref: f.Ref("c1"), Attempts: 3, Delay: time.Hour, Blocking: true, Reason: odd},
		{Ref: f.Ref("b1"), Attempts: 9, Delay: time.Hour, Blocking: true, Reason: "no", Dead: true},
	}})
	f.Is("ready", f.ReadyTopics(), "[a2 d1 d2]")
	parked, err := f.Store.Parked(f.Context(), f.DB, dialect.Filter{All: true}, 0, 9)
	f.OK(err)
	var got []string
	for _, p := range parked {
		got = append(got, fmt.Sprintf("%s %s %t %d %d %t %s", p.Topic, p.State, p.Blocking, p.Attempts, p.Seq, p.DueIn.Valid, p.Reason))
		f.Is(fmt.Sprint(p.ParkedAt, " is in UTC and not before ", p.CreatedAt), p.ParkedAt.Location() == time.UTC && !p.ParkedAt.Before(p.CreatedAt), true)
		if p.DueIn.Valid {
			aged("the part of the delay that has passed", time.Hour-p.DueIn.V, 0)
		}
	}
	order := "done_at, pos"
	if f.Engine.NumbersAsNamed {
		order = "seq"
		slices.Sort(got)
	}
	f.Is("parked", got, []string{"b1 dead true 9 3 false no", "c1 retry true 3 5 true " + odd, "c2 held false 0 6 false ", "c3 held false 0 7 false "})

	f.Settle(lease, dialect.Settlement{Archive: true, PublishedParked: f.ParkedRefs("c1")})
	f.Is("done", f.List(`SELECT topic, seq, attempts, outcome FROM {done} ORDER BY `+order), "[a1 1 1 published x 4 1 published c1 5 4 published]")
	f.Is("due behind a published head", f.Due(dialect.Limit{Rows: 9}), "[c2 c3]")
	f.Settle(lease, dialect.Settlement{PublishedParked: f.ParkedRefs("c2", "c3")})

	// A row is held behind one that dies without blocking. It must become the head.
	f.park(lease, "d1:dead d2:held")
	f.Settle(lease, dialect.Settlement{})
	f.Is("ready and parked", fmt.Sprint(f.ReadyTopics(), f.Parked()), "[a2] [b1:dead* d1:dead d2:retry*]")
	f.Is("attempts", f.attempts(), "[9 1 0]")
	f.Is("due", f.Due(dialect.Limit{Rows: 9}), "[d2]")
}

// testSettleRepeated repeats a settlement, as a relay does after an unknown outcome.
func testSettleRepeated(f *Fixture) {
	a, b := Key(0), Key(1)
	f.InsertRun(a, 4)
	f.InsertRun(b, 4)
	lease := f.Claim(1, "me")
	f.Park(lease, false, a+".1", b+".1")
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(a+".2", b+".2")})
	s := dialect.Settlement{
		Archive:         true,
		Published:       f.Refs(a + ".3"),
		PublishedParked: f.ParkedRefs(a + ".1"),
		Hold:            f.Refs(b+".3", b+".4"),
		Failed:          []dialect.Failure{{Ref: f.Ref(a + ".4"), Attempts: 1, Dead: true, Blocking: true, Reason: "x"}},
		FailedParked:    []dialect.Failure{{Ref: f.ParkedRef(b + ".1"), Attempts: 4, Delay: time.Hour, Blocking: true, Reason: "y"}},
	}
	f.Settle(lease, s)
	before := f.Messages()
	f.Settle(lease, s)
	f.Is("messages, which must not change", f.Messages(), before)
	f.Is("parked", f.Parked(), []string{a + ".2:retry*", a + ".4:dead*", b + ".1:retry*", b + ".2:held", b + ".3:held", b + ".4:held"})
	f.Is("due", f.Due(dialect.Limit{Rows: 9}), []string{a + ".2"})
	// Rows that are held behind the second head are not due together with the first head.
	f.Insert(Message(a+".5", a))
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(a + ".5")})
	f.Is("due", f.Due(dialect.Limit{Rows: 9}), []string{a + ".2"})
}

// testSettleOthersPlace checks that Settle skips rows whose places now belong to other
// messages, as after a server lost its last commits.
func testSettleOthersPlace(f *Fixture) {
	a, b := Key(0), Key(1)
	f.InsertRun(a, 4)
	f.InsertRun(b, 3)
	lease := f.Claim(1, "me")
	f.Park(lease, false, a+".1", b+".1")
	f.Settle(lease, dialect.Settlement{Hold: f.Refs(a + ".2")})
	others := func(list ...dialect.Ref) []dialect.Ref {
		for i := range list {
			list[i].ID[15]++
		}
		return list
	}
	failures := func(refs []dialect.Ref, dead bool) (list []dialect.Failure) {
		for _, r := range refs {
			list = append(list, dialect.Failure{Ref: r, Attempts: 9, Dead: dead, Blocking: true, Reason: "no"})
		}
		return list
	}
	before := f.Messages()
	s := dialect.Settlement{
		Archive:         true,
		Published:       others(f.Refs(b + ".2")...),
		PublishedParked: others(f.ParkedRefs(a + ".1")...),
		Hold:            others(f.Refs(a + ".3")...),
		Failed:          failures(others(f.Refs(a+".4", b+".3")...), true),
		FailedParked:    failures(others(f.ParkedRefs(b+".1")...), true),
	}
	for _, s.Archive = range []bool{true, false} {
		f.Settle(lease, s)
		f.Is("messages", f.Messages(), before)
	}

	// Only the one ref that still matches is settled.
	s.Published = append(s.Published, f.Ref(b+".3"))
	s.Failed = s.Failed[:1]
	f.Settle(lease, s)
	f.Is("ready", f.ReadyTopics(), []string{a + ".3", a + ".4", b + ".2"})
	f.Is("parked", f.Parked(), []string{a + ".1:retry*", a + ".2:held", b + ".1:retry*"})
	f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 0)
}

// testSettleMany settles more rows than one statement takes, with the longest reasons.
func testSettleMany(f *Fixture) {
	const n = 2500
	lease := f.Claim(1, "me")
	reason := strings.Repeat("ä", dialect.MaxReason/2)
	read := func() (refs []dialect.Ref) {
		rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: 2 * n})
		f.OK(err)
		for _, r := range rows {
			refs = append(refs, r.Ref())
		}
		f.Is("number of rows", len(refs), n)
		return refs
	}
	f.Fill(1, n)
	f.Settle(lease, dialect.Settlement{Archive: true, Published: read()})
	f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), n)
	f.Fill(1, n)
	var failed []dialect.Failure
	for _, ref := range read() {
		failed = append(failed, dialect.Failure{Ref: ref, Attempts: 1, Reason: reason})
	}
	f.Settle(lease, dialect.Settlement{Failed: failed})
	f.Is("parked", f.Count(`SELECT COUNT(*) FROM {parked} WHERE reason = {arg}`, Text(reason)), n)
	rows, err := f.Store.Due(f.Context(), f.DB, 1, dialect.Limit{Rows: 2 * n})
	f.OK(err)
	failed, parked := nil, []dialect.Ref(nil)
	for _, r := range rows {
		parked = append(parked, r.Ref())
		failed = append(failed, dialect.Failure{Ref: parked[len(parked)-1], Attempts: 2, Delay: -time.Second, Reason: reason[2:]})
	}
	f.Settle(lease, dialect.Settlement{FailedParked: failed})
	f.Is("parked rows that failed a second time", f.Count(`SELECT COUNT(*) FROM {parked} WHERE attempts = 2 AND reason = {arg}`, Text(reason[2:])), n)
	f.Settle(lease, dialect.Settlement{Archive: true, PublishedParked: parked})
	f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 2*n)
}
