package storetest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testReadRound checks that a round reads only its lanes, keeps its limits, starts above the
// floors and leaves out skipped rows.
func testReadRound(f *Fixture) {
	if _, ok := f.Store.(dialect.Rounder); !ok {
		return
	}
	f.Is("round over empty lanes", f.readRound(dialect.Round{Lanes: []int{0, 1}}), "| more []")
	messages := lettered("a0 b0 d0 a1 b1 c1 x y")
	messages = append(slices.Insert(messages, 5, in(0, "low"), in(2, "p"), in(3, "high")), in(2, "q"))
	for i, m := range messages {
		messages[i].Headers, messages[i].Payload = `{"a":"b"}`, fmt.Appendf(nil, "%7s", m.Topic)
	}
	messages[9].Payload, messages[10].Payload = nil, []byte{}
	messages[3].Revision, messages[3].Replay = 1<<62, 3
	f.Insert(messages...)
	f.park(f.Claim(1, "me"), "a0:dead b0:dead* d0:dead*")
	f.Exec(`UPDATE {ready} SET ready_at = ` + f.fromNow(-time.Hour))

	rows, _, err := f.Store.(dialect.Rounder).ReadRound(f.Context(), f.DB, dialect.Round{Lanes: []int{0, 1, 2, 3}, Rows: 100, Bytes: 1 << 20})
	f.OK(err)
	f.Is("number of rows", len(rows), 9)
	for _, r := range rows {
		f.Is("content of "+r.Topic, r.Blocked || among(messages, r), true)
		f.Is("ref of "+r.Topic, r.Ref(), f.Ref(r.Topic))
		f.Is(fmt.Sprint("age ", r.Age), r.Age.Round(time.Hour), time.Hour)
		f.Is(fmt.Sprint("created at ", r.CreatedAt), r.CreatedAt.Location() == time.UTC && time.Since(r.CreatedAt).Abs() < time.Hour/2, true)
	}

	const all = "a1 b1* c1 x y | p q | more []"
	both := []int{2, 1}
	f.Is("round over two lanes", f.readRound(dialect.Round{Lanes: both}), all)
	f.Is("round over one lane", f.readRound(dialect.Round{Lanes: []int{2}}), "p q | more []")
	f.Is("round over one lane, with a blocked key", f.readRound(dialect.Round{Lanes: []int{1}}), "a1 b1* c1 x y | more []")
	f.Is("round over one lane, with skipped rows", f.readRound(dialect.Round{Lanes: []int{1}, Rows: 2, Skip: f.Refs("a1", "c1", "p")}), "b1* x | more [1]")
	f.Is("round over the first and the last lane", f.readRound(dialect.Round{Lanes: []int{0, 3}}), "low | high | more []")
	f.Is("round over no lanes", f.readRound(dialect.Round{}), "| more []")
	f.Is("round with a row limit", f.readRound(dialect.Round{Lanes: both, Rows: 3}), "a1 b1* c1 | p q | more [1]")
	f.Is("round with skipped rows", f.readRound(dialect.Round{Lanes: both, Rows: 3, Skip: f.Refs("x", "p", "a1", "low", "b1")}), "c1 y | q | more []")

	// After a failover, places and ids may pair up differently.
	c1, x, y := f.Ref("c1"), f.Ref("x"), f.Ref("y")
	others := []dialect.Ref{{Place: x.Place, ID: lowestID}, {Place: x.Place, ID: highestID}, {Place: c1.Place, ID: x.ID}, {Place: y.Place, ID: x.ID}}
	f.Is("round whose skipped refs match no row", f.readRound(dialect.Round{Lanes: both, Skip: others}), all)
	f.Is("round with one matching skipped ref", f.readRound(dialect.Round{Lanes: both, Skip: slices.Insert(others, 1, x)}), "a1 b1* c1 y | p q | more []")

	if sweeper, ok := dialect.As[dialect.Sweeper](f.Store); ok {
		h, err := sweeper.Horizon(f.Context(), f.DB, dialect.Floors{})
		f.OK(err)
		floors := []int64{0, c1.Place, f.Seq("p"), y.Place}
		for server, want := range map[int64]string{0: "x y | q | more []", h.Server: "x y | q | more []", -1: all} {
			f.Is(fmt.Sprint("floors of server ", server), f.readRound(dialect.Round{Lanes: both, Floors: dialect.Floors{Lanes: floors, Server: server}}), want)
			f.readRound(dialect.Round{Lanes: []int{1}, Floors: dialect.Floors{Lanes: floors, Server: server}})
		}
	}
	f.readRoundBytes()
}

// readRoundBytes checks that a lane's rows stay within the byte limit and have no gap.
func (f *Fixture) readRoundBytes() {
	f.Clear()
	messages := []dialect.Message{in(1, "1"), in(1, "2"), in(1, "large"), in(1, "3"), in(2, "headers"), in(2, "4"), in(3, "5")}
	messages[2].Payload = make([]byte, 5000)
	messages[4].Payload, messages[4].Headers = nil, `{"a":"`+strings.Repeat("b", 1500)+`"}`
	f.Insert(messages...)
	lanes := []int{1, 2, 3}
	for _, limit := range []int{1, 2, 5} {
		for _, bytes := range []int64{1, 8, 9, 17, 18, 1000, 5019, 5020} {
			f.readRound(dialect.Round{Lanes: lanes, Rows: limit, Bytes: bytes})
			f.readRound(dialect.Round{Lanes: lanes[:1], Rows: limit, Bytes: bytes, Skip: f.Refs("1")})
		}
	}
	r := dialect.Round{Lanes: lanes, Rows: 5, Bytes: 1000}
	f.Says(f.readRound(r), "5 | more [1 2]")
	r.Skip = f.Refs("large", "headers")
	f.Is("round with large rows skipped", f.readRound(r), "1 2 3 | 4 | 5 | more []")

	f.Fill(0, 300)
	f.readRound(dialect.Round{Lanes: []int{0}, Rows: 1000})
}

// readRound reads a round and checks what must hold for every round. It returns a description of each
// lane's rows, with a star for a blocked row, followed by the lanes that have more rows.
func (f *Fixture) readRound(r dialect.Round) string {
	f.Helper()
	if r.Rows == 0 {
		r.Rows = 100
	}
	if r.Bytes == 0 {
		r.Bytes = 1 << 20
	}
	rows, more, err := f.Store.(dialect.Rounder).ReadRound(f.Context(), f.DB, r)
	f.OK(err)
	var (
		lanes []string
		left  []int
		total int
	)
	for _, lane := range slices.Sorted(slices.Values(r.Lanes)) {
		what, limit, after := fmt.Sprintf("lane %d of %+v", lane, r), dialect.Limit{Rows: 1000, Server: r.Floors.Server}, int64(0)
		if len(r.Floors.Lanes) > 0 {
			after = r.Floors.Lanes[lane]
		}
		ready, err := f.Store.Ready(f.Context(), f.DB, lane, after, limit)
		f.OK(err)
		ready = slices.DeleteFunc(ready, func(row dialect.Row) bool { return slices.Contains(r.Skip, row.Ref()) })
		got := slices.DeleteFunc(slices.Clone(rows), func(row dialect.Row) bool { return row.Lane != lane })
		f.Is(what, Topics(got), Topics(ready[:min(len(got), len(ready), r.Rows)]))
		if len(got) < len(ready) {
			f.Is(what+" has more", slices.Contains(more, lane), true)
			left = append(left, lane)
		}
		var (
			topics []string
			bytes  int64
		)
		for i, row := range got {
			f.Is(what+", content of "+row.Topic, row.Blocked || Same(row.Message, ready[i].Message), true)
			bytes += int64(len(row.Headers) + len(row.Payload))
			if row.Blocked {
				row.Topic += "*"
			}
			topics = append(topics, row.Topic)
		}
		f.Is(what+" fits", bytes <= r.Bytes, true)
		if total += len(got); len(got) > 0 {
			lanes = append(lanes, strings.Join(topics, " "))
		}
	}
	f.Is("rows of other lanes", len(rows)-total, 0)
	return strings.TrimSpace(fmt.Sprint(strings.Join(lanes, " | "), " | more ", left))
}

// testSettleRound settles some lanes and not others, with and without the archive.
func testSettleRound(f *Fixture) {
	if _, ok := f.Store.(dialect.Rounder); !ok {
		return
	}
	for _, archive := range []bool{false, true} {
		for _, test := range []func(roundFixture){roundFixture.rows, roundFixture.namedRows, roundFixture.fence, roundFixture.locks} {
			f.Clear()
			f.Insert(in(0, "low"), in(1, "a"), in(2, "p"), in(1, "b"), in(1, "c"), in(2, "q"), in(3, "high"))
			f.setLanes(mine, mine)
			test(roundFixture{f, archive})
		}
	}
}

// roundFixture has messages in all lanes. Each lane has the owner and epoch of the lease mine.
type roundFixture struct {
	*Fixture
	archive bool
}

const roundTTL = 24 * time.Hour

func delivered(lane int, rows ...dialect.Ref) dialect.Delivered {
	return dialect.Delivered{Lease: dialect.Lease{Lane: lane, Owner: mine.Owner, Epoch: mine.Epoch}, Rows: rows}
}

// settle returns the settled lanes in order.
func (f roundFixture) settle(lanes ...dialect.Delivered) []int {
	f.Helper()
	settled, err := f.Store.(dialect.Rounder).SettleRound(f.Context(), f.DB, roundTTL, f.archive, lanes)
	f.OK(err)
	return slices.Sorted(slices.Values(settled))
}

// left checks which messages are ready and which are done.
func (f roundFixture) left(ready, done string) {
	f.Helper()
	if !f.archive {
		done = ""
	}
	f.Is("ready", f.ReadyTopics(), "["+ready+"]")
	f.Is("done", f.doneTopics(), "["+done+"]")
}

func (f roundFixture) rows() {
	const content = "lane, seq, id, topic, {key}, key_hash, type, content_type, headers, {payload}, revision, replay"
	keyed := Message("keyed", Key(0))
	keyed.Revision, keyed.Replay = 7, 3
	f.Insert(keyed)
	f.Exec(`UPDATE {lane} SET served_at = {past}`)
	f.Exec(`UPDATE {lane} SET owner = {arg}, epoch = 9, lease_until = {past} WHERE lane = 2`, Text("other"))
	outer := func() []string {
		return f.dump("{lane} WHERE lane IN (0, 3)", "lane, owner, epoch", "lease_until", "served_at")
	}
	ready, before := f.dump("{ready}", content, "created_at"), outer()

	f.Is("settled lanes for an empty round", f.settle(), "[]")
	one := delivered(1, f.Refs("keyed", "a", "c")...)
	two := dialect.Delivered{Lease: dialect.Lease{Lane: 2, Owner: "other", Epoch: 9}, Rows: f.Refs("q")}
	for range 2 { // repeat the call, as a relay does after a lost reply
		f.Is("settled lanes", f.settle(two, one), "[1 2]")
		f.left("low b p high", "a c q keyed")
	}
	f.Is("other lanes", outer(), before)
	renewed := `SELECT lane FROM {lane} WHERE served_at > ` + f.fromNow(-time.Hour) +
		` AND lease_until BETWEEN ` + f.fromNow(roundTTL/2) + ` AND ` + f.fromNow(2*roundTTL) + ` ORDER BY lane`
	f.Is("lanes with a renewed lease", f.List(renewed), "[1 2]")
	for _, row := range f.dump("{done}", content, "created_at") {
		f.Is(row+" was ready", slices.Contains(ready, strings.Replace(row, "{done}", "{ready}", 1)), true)
	}
	f.Is("attempts", f.Count(`SELECT COUNT(*) FROM {done} WHERE attempts <> 1`), 0)

	f.Is("settled lanes when one has no rows", f.settle(delivered(0), delivered(1, f.Ref("b"))), "[0 1]")
	f.Is("settled lanes for a settlement without rows", f.settle(delivered(3)), "[3]")
	f.Is("lanes with a renewed lease", f.List(renewed), "[0 1 2 3]")
	f.left("low p high", "a b c q keyed")
}

// namedRows checks that a round needs the exact lane, place and id of a row.
func (f roundFixture) namedRows() {
	a, b, p, before := f.Ref("a"), f.Ref("b"), f.Ref("p"), f.Messages()
	for name, lanes := range map[string][]dialect.Delivered{
		"lanes":  {delivered(1, p), delivered(2, a, b)},
		"ids":    {delivered(1, dialect.Ref{Place: a.Place, ID: lowestID}, dialect.Ref{Place: b.Place, ID: highestID}), delivered(2)},
		"places": {delivered(1, dialect.Ref{Place: a.Place, ID: b.ID}, dialect.Ref{Place: b.Place, ID: a.ID}), delivered(2)},
	} {
		f.Is("settled lanes", f.settle(lanes...), "[1 2]")
		f.Is("messages after wrong "+name, f.Messages(), before)
	}
}

// fence checks that a lost lane stays unchanged, and that the other lanes are still settled.
func (f roundFixture) fence() {
	lost := delivered(1, f.Refs("a", "b")...)
	lane := func() []string {
		return f.dump("{lane} WHERE lane = 1", "lane, owner, epoch", "lease_until", "served_at")
	}
	for _, rival := range rivals {
		f.setLanes(rival, mine)
		state, before := f.State(), lane()
		f.Is(fmt.Sprint("alone, leased to ", rival), f.settle(lost), "[]")
		f.Is("messages and lanes, which must not change", f.State(), state)
		f.Is(fmt.Sprint("leased to ", rival), f.settle(delivered(0), lost, delivered(2)), "[0 2]")
		f.Is("the lost lane", lane(), before)

		// Each lease counts only for its own lane.
		swapped := dialect.Delivered{Lease: dialect.Lease{Lane: 2, Owner: rival.Owner, Epoch: rival.Epoch}, Rows: f.Refs("p")}
		f.Is(fmt.Sprint("swapped with ", rival), f.settle(lost, swapped), "[]")
	}
	f.Is("settled lanes", f.settle(delivered(0, f.Ref("low")), lost, delivered(2, f.Ref("p"))), "[0 2]")
	f.left("a b c q high", "low p")
}

// locks checks that a round waits neither for a lane's row nor for a producer.
func (f roundFixture) locks() {
	if !f.hasRowLocks() {
		return
	}
	lanes := []dialect.Delivered{delivered(0, f.Ref("low")), delivered(1, f.Ref("a")), delivered(2, f.Refs("p", "q")...)}
	holder := f.Lock(`UPDATE {lane} SET served_at = {now} WHERE lane = 1`)
	f.OK(f.Store.Insert(f.Context(), holder, []dialect.Message{in(2, "open")}))
	var settled []int
	f.passes(holder, func() (_ bool, err error) {
		settled, err = f.Store.(dialect.Rounder).SettleRound(f.Context(), f.DB, roundTTL, f.archive, lanes)
		return true, err
	})
	f.OK(holder.Commit())
	f.Is("settled lanes", slices.Sorted(slices.Values(settled)), "[0 2]")
	f.left("a b c open high", "low p q")
}
