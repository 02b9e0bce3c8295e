package storetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// history runs a producer, a relay and an operator at random, in lanes 1 and 2.
type history struct {
	*Fixture
	r    *rand.Rand
	keys []string
	ids  [][16]byte // of all inserted messages
}

// testHistory checks after each random step that the invariant holds, and that no message is lost or
// duplicated. No message may overtake a waiting one of its key. OUTBOX_SEED repeats a history.
func testHistory(f *Fixture) {
	h := history{Fixture: f, r: level.Rand(f), keys: []string{Key(0), Key(1), ""}}
	for i := 0; len(h.keys) < 4; i++ {
		if m := Message("", fmt.Sprint(i)); m.Lane == 2 {
			h.keys = append(h.keys, m.Key.V)
		}
	}
	for range level.Size(400, 100) {
		switch lane := 1 + h.r.IntN(3)/2; h.r.IntN(10) {
		case 0, 1, 2:
			h.insert()
		case 3:
			f.Exec(`UPDATE {parked} SET available_at = ` + f.add("available_at", -time.Hour))
		case 4, 5:
			h.operate()
		default:
			h.turn(lane)
		}
		f.Invariant()
		f.Is("messages and distinct ids", f.List(`SELECT COUNT(*), COUNT(DISTINCT id) FROM (
			SELECT id FROM {ready} UNION ALL SELECT id FROM {parked} UNION ALL SELECT id FROM {done}) m`), []int{len(h.ids), len(h.ids)})
	}
}

func (h *history) key() string { return h.keys[h.r.IntN(len(h.keys))] }

func (h *history) insert() {
	var messages []dialect.Message
	for range h.r.IntN(8) {
		m := Message(fmt.Sprint(len(h.ids)), h.key())
		m.Delay = []time.Duration{0, 0, 0, 0, 1, time.Hour}[h.r.IntN(6)]
		messages, h.ids = append(messages, m), append(h.ids, m.ID)
	}
	h.Insert(messages...)
}

func (h *history) operate() {
	var some dialect.Filter
	for range min(5, len(h.ids)) {
		some.IDs = append(some.IDs, h.ids[h.r.IntN(len(h.ids))])
	}
	filters := []dialect.Filter{some, {All: true}, {Key: Message("", h.key()).Key}, {States: []string{dialect.Dead}}, {States: []string{dialect.Retry, dialect.Held}}}
	change := h.Requeue
	if h.r.IntN(3) == 0 {
		change = h.Discard
	}
	change(filters[h.r.IntN(len(filters))], 1+h.r.IntN(5))
}

// turn publishes or fails due and ready messages. Like a relay, it stops a key at a failure that blocks.
func (h *history) turn(lane int) {
	lease, limit := h.Claim(lane, "me"), dialect.Limit{Rows: 1 + h.r.IntN(8), Depth: h.r.IntN(3)}
	h.surface(h.DB, lease, 1+h.r.IntN(3))
	rows, err := h.Store.Due(h.Context(), h.DB, lane, limit)
	h.OK(err)
	for i, row := range rows {
		if row.KeyHash.Valid && slices.ContainsFunc(rows[:i], func(r dialect.Row) bool { return r.KeyHash == row.KeyHash }) {
			h.Is(fmt.Sprint("the due rows of each key are adjacent in ", Topics(rows)), rows[i-1].KeyHash, row.KeyHash)
		}
	}
	h.inOrder(rows)
	s := dialect.Settlement{Archive: true}
	s.PublishedParked, s.FailedParked, _ = h.publish(rows)
	h.settle(lease, s)

	rows, s = h.Ready(lane, 0, limit), dialect.Settlement{Archive: true}
	s.Published, s.Failed, s.Hold = h.publish(rows)
	h.inOrder(slices.DeleteFunc(rows, func(row dialect.Row) bool { return slices.Contains(s.Hold, row.Ref()) }))
	h.settle(lease, s)
	if h.r.IntN(2) == 0 {
		h.OK(h.Store.Release(h.Context(), h.DB, lease))
	}
}

// publish chooses an outcome for each row.
func (h *history) publish(rows []dialect.Row) (published []dialect.Ref, failures []dialect.Failure, held []dialect.Ref) {
	stuck := map[int64]bool{}
	for _, row := range rows {
		switch {
		case row.Blocked || stuck[row.KeyHash.V]:
			held = append(held, row.Ref())
		case h.r.IntN(2) == 0:
			published = append(published, row.Ref())
		default:
			x := failed(row.Ref(), []string{"retry*", "retry*", "retry*", "dead*", "dead"}[h.r.IntN(5)])
			x.Attempts, x.Reason, x.Delay = row.Attempts+1, "no", x.Delay+time.Duration(h.r.IntN(2))*time.Hour
			stuck[row.KeyHash.V] = x.Blocking && row.KeyHash.Valid
			failures = append(failures, x)
		}
	}
	return published, failures, held
}

// settle may run the operator between the read and the settle, and may repeat the settle as after an
// unknown outcome.
func (h *history) settle(lease dialect.Lease, s dialect.Settlement) {
	if h.r.IntN(3) == 0 {
		h.operate()
	}
	h.Settle(lease, s)
	if h.r.IntN(3) == 0 {
		before := h.Messages()
		h.Settle(lease, s)
		h.Is(fmt.Sprintf("messages after repeating %+v", s), h.Messages(), before)
	}
}

// inOrder checks that each row comes after all older waiting rows of its key, and after no others of its key.
func (h *history) inOrder(rows []dialect.Row) {
	const older = `SELECT seq FROM (SELECT key_hash, seq FROM {ready} UNION ALL
		SELECT key_hash, seq FROM {parked} WHERE state IN ({retry}, {held}) OR blocking = {true}) w WHERE key_hash = {arg} AND seq < %d ORDER BY seq`
	earlier := map[int64][]int64{}
	for _, row := range rows {
		if hash := row.KeyHash.V; row.KeyHash.Valid {
			h.Is("seqs that go before message "+row.Topic, earlier[hash], h.List(fmt.Sprintf(older, row.Seq), hash))
			earlier[hash] = append(earlier[hash], row.Seq)
		}
	}
}
