package storetest

import (
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testSettleOutcomes settles rows with and without a key, with each possible outcome.
func testSettleOutcomes(f *Fixture) {
	f.Insert(lettered("first a1 b1 c1 d1 x y a2 b2 p1 p2 between p3 p4 p5 last")...)
	lease := f.Claim(1, "me")
	check := func(want string) {
		f.Helper()
		f.Is("parked", f.Parked(), "["+want+"]")
		f.Is("due", f.List(`SELECT topic FROM {parked} WHERE available_at IS NOT NULL ORDER BY seq`), f.List(`SELECT topic FROM {parked} WHERE state = {retry} ORDER BY seq`))
	}
	f.park(lease, "a1:retry* b1:dead* c1:retry d1:dead x:retry* y:dead* a2:held b2:held")
	check("a1:retry* b1:dead* c1:retry d1:dead x:retry y:dead a2:held b2:held")
	r := f.ParkedRefs("a1", "b1", "c1", "d1", "x", "y", "a2")
	f.settleOnly(lease, dialect.Settlement{FailedParked: []dialect.Failure{failed(r[0], "dead"), failed(r[2], "retry*"), failed(r[4], "dead*")}})
	check("a1:dead b1:dead* c1:retry* d1:dead x:dead y:dead a2:retry* b2:held")
	f.settleOnly(lease, dialect.Settlement{Archive: true, Published: f.Refs("p1", "p3"), PublishedParked: []dialect.Ref{r[1], r[4]}})
	f.settleOnly(lease, dialect.Settlement{Published: f.Refs("p2", "p5"), PublishedParked: []dialect.Ref{r[2], r[5]}})
	f.settleOnly(lease, dialect.Settlement{Archive: true, Published: f.Refs("p4")})
	check("a1:dead d1:dead a2:retry* b2:retry*")
	f.Is("ready", f.ReadyTopics(), "[first between last]")
	f.Is("done", f.doneTopics(), "[b1 x p1 p3 p4]")
}

// testSettleNamedRows checks that Settle needs the exact lane, place and id of a row.
func testSettleNamedRows(f *Fixture) {
	f.Insert(lettered("a1 a2 x1 x2")...)
	f.park(f.Claim(1, "me"), "x1:retry x2:retry")
	f.setLanes(mine, mine)
	ready, parked := f.Refs("a1", "a2"), f.ParkedRefs("x1", "x2")
	before := f.Messages()
	for _, wrong := range []struct {
		name string
		lane int
		refs func(a, b dialect.Ref) []dialect.Ref
	}{
		{"lower lane", 0, func(a, b dialect.Ref) []dialect.Ref { return []dialect.Ref{a, b} }},
		{"higher lane", 2, func(a, b dialect.Ref) []dialect.Ref { return []dialect.Ref{a, b} }},
		{"ids", 1, func(a, b dialect.Ref) []dialect.Ref {
			return []dialect.Ref{{Place: a.Place, ID: lowestID}, {Place: b.Place, ID: highestID}}
		}},
		{"places", 1, func(a, b dialect.Ref) []dialect.Ref {
			return []dialect.Ref{{Place: a.Place, ID: b.ID}, {Place: b.Place, ID: a.ID}}
		}},
	} {
		lease, r, p := mine, wrong.refs(ready[0], ready[1]), wrong.refs(parked[0], parked[1])
		lease.Lane = wrong.lane
		for _, s := range []dialect.Settlement{
			{Archive: true, Published: r[:1]},
			{Archive: true, Published: r[1:]},
			{Archive: true, Published: r, PublishedParked: p},
			{Published: r, PublishedParked: p},
			{Hold: r},
			{Expired: r, ExpiredParked: p},
			{Failed: []dialect.Failure{failed(r[0], "dead"), failed(r[1], "dead")}, FailedParked: []dialect.Failure{failed(p[0], "dead"), failed(p[1], "dead")}},
		} {
			f.settleOnly(lease, s)
		}
		f.Is("messages after wrong "+wrong.name, f.Messages(), before)
	}
}

// rangeRows is enough rows for every engine to settle them as a range.
const rangeRows = 64

// published reads a batch of lane 1 and returns the settlement that archives it.
func (f *Fixture) published(after int64, n int) dialect.Settlement {
	f.Helper()
	rows, err := f.Store.Ready(f.Context(), f.DB, 1, after, dialect.Limit{Rows: n})
	f.OK(err)
	s := dialect.Settlement{Archive: true}
	for _, row := range rows {
		s.Published = append(s.Published, row.Ref())
	}
	return s
}

// testSettleAroundProducer checks that Settle does not wait for an open producer whose row
// lies within the batch.
func testSettleAroundProducer(f *Fixture) {
	f.needRowLocks()
	if f.SQL("{no lock}") != "" {
		f.Skip("the engine's reads may wait for producers")
	}
	f.Fill(1, rangeRows-1)
	producer := f.Begin()
	f.OK(f.Store.Insert(f.Context(), producer, []dialect.Message{in(1, "open")}))
	f.Insert(in(1, "last"))
	f.Exec(`UPDATE {ready} SET ready_at = `+f.fromNow(-time.Hour)+` WHERE lane = 1 AND seq = {arg}`, f.Seq("last"))
	lease, s := f.Claim(1, "me"), f.published(0, rangeRows)
	f.passes(producer, func() (bool, error) { return f.Store.Settle(f.Context(), f.DB, lease, time.Hour, s) })
	f.OK(producer.Commit())
	f.Is("ready", f.ReadyTopics(), "[open]")
}

// testSettleRange settles whole batches of old rows, which an engine may treat as a range.
func testSettleRange(f *Fixture) {
	const n = rangeRows
	lease := f.Claim(1, "me")
	last := in(1, "last")
	for topic, id := range map[string][16]byte{"lowest": lowestID, "highest": highestID, "last": last.ID} {
		f.Insert(withID(id, delayed(time.Hour, in(3, topic))))
	}
	const late = `UPDATE {ready} SET lane = 1 WHERE lane = 0 AND seq = {arg}` // simulates a commit after the read
	// replace gives the last row another id, and gives its old id to a row outside the range.
	replace := func(id, heir string) func([]dialect.Ref) {
		const update = `UPDATE {ready} SET id = (SELECT id FROM {parked} WHERE topic = {arg}) WHERE lane = 1 AND seq = %d`
		return func([]dialect.Ref) {
			f.Exec(fmt.Sprintf(update, f.Seq("last")), Text(id))
			f.Exec(fmt.Sprintf(update, f.Seq(heir)), Text("last"))
		}
	}
	for _, c := range []struct {
		name      string
		meanwhile func([]dialect.Ref)
		left      string
		done      int
	}{
		{"nothing", func([]dialect.Ref) {}, "[low late before after high]", n},
		{"a late row", func([]dialect.Ref) { f.Exec(late, f.Seq("late")) }, "[low before late after high]", n},
		{"a late row and two gone", func(rows []dialect.Ref) {
			f.Exec(late, f.Seq("late"))
			f.Exec(fmt.Sprintf(`DELETE FROM {ready} WHERE seq IN (%d, %d)`, rows[1].Place, rows[2].Place))
		}, "[low before late after high]", n - 2},
		{"a lower id", replace("lowest", "before"), "[low late before last after high]", n - 1},
		{"a higher id", replace("highest", "after"), "[low late before last after high]", n - 1},
	} {
		f.Exec(`DELETE FROM {ready}`)
		f.Exec(`DELETE FROM {done}`)
		messages := []dialect.Message{in(1, "before")}
		for i := range n - 1 {
			messages = append(messages, in(1, fmt.Sprint(i)))
		}
		f.Insert(append(slices.Insert(messages, n/2, in(0, "low"), in(0, "late"), in(2, "high")), last, in(1, "after"))...)
		f.Exec(`UPDATE {ready} SET created_at = {past}, ready_at = ` + f.fromNow(-time.Hour))
		s := f.published(f.Seq("before"), n)
		c.meanwhile(s.Published)
		f.settleOnly(lease, s)
		ready := f.ReadyTopics()
		f.Is("ready after "+c.name, ready, c.left)
		done := f.doneTopics()
		f.Is("done after "+c.name, len(done), c.done)
		f.Is("done and still ready", slices.ContainsFunc(done, func(topic string) bool { return slices.Contains(ready, topic) }), false)
	}
}

// testPromote changes the head of key c. The keys around it have older and newer rows.
func testPromote(f *Fixture) {
	const older, newer = "a1:dead* a2:held d1:dead* d2:held", "b1:retry* b2:held e1:retry* e2:held"
	f.Insert(lettered("a1 a2 d1 d2 c0 c1 c2 c3 c4 c5 c6 c7 c8 c9 b1 b2 e1 e2")...)
	lease := f.Claim(1, "me")
	check := func(want string) {
		f.Helper()
		f.Is("parked", f.Parked(), "["+older+" c0:dead "+want+" "+newer+"]")
	}
	keepsDelay := func(head string, hold ...string) {
		f.Helper()
		waiting := failed(f.ParkedRef(head), "retry*")
		waiting.Delay = 24 * time.Hour
		f.settleOnly(lease, dialect.Settlement{FailedParked: []dialect.Failure{waiting}, Hold: f.Refs(hold...)})
		f.Is("due later", f.List(`SELECT topic FROM {parked} WHERE available_at > `+f.fromNow(time.Hour)), []string{head})
	}
	f.park(lease, older+" c0:dead c3:retry* "+newer)
	keepsDelay("c3")
	check("c3:retry*")
	// Only its place identifies a parked row, and a settlement may change several keys.
	f.Exec(`UPDATE {parked} SET id = (SELECT id FROM {ready} WHERE topic = {arg})`, Text("c4"))
	again := []dialect.Failure{failed(f.ParkedRef("a1"), "dead*")}
	f.settleOnly(lease, dialect.Settlement{Hold: f.Refs("c2"), FailedParked: again})
	check("c2:retry* c3:held")
	f.park(lease, "c4:held c5:dead* c6:held c7:retry c8:retry*")
	check("c2:retry* c3:held c4:held c5:dead* c6:held c7:retry c8:held")
	f.Exec(`DELETE FROM {parked} WHERE topic = {arg}`, Text("c7"))
	f.settleOnly(lease, dialect.Settlement{PublishedParked: f.ParkedRefs("c2"), FailedParked: again})
	check("c3:retry* c4:held c5:dead* c6:held c8:held")
	f.park(lease, "c1:dead*")
	check("c1:dead* c3:held c4:held c5:dead* c6:held c8:held")
	keepsDelay("c1", "c9")
	check("c1:retry* c3:held c4:held c5:dead* c6:held c8:held c9:held")
	// A dead row that blocks becomes the head, and the rows behind it stay held.
	f.settleOnly(lease, dialect.Settlement{PublishedParked: f.ParkedRefs("c1", "c3", "c4")})
	check("c5:dead* c6:held c8:held c9:held")
	// A second head is held even if its key has no held row yet.
	f.Exec(`DELETE FROM {parked}`)
	f.Insert(lettered("a3 a4")...)
	f.park(lease, "a3:retry* a4:retry*")
	f.Is("parked", f.Parked(), "[a3:retry* a4:held]")
}
