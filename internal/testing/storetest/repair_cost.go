package storetest

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlkey"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// ofOwnKeys returns n messages of lane 1 whose keys are the same in each call, and differ from each other.
func ofOwnKeys(topic string, n int) (list []dialect.Message) {
	for i := 0; len(list) < n; i++ {
		if m := Message(topic, strconv.Itoa(i)); m.Lane == 1 {
			list = append(list, m)
		}
	}
	return list
}

// testArchiveCost checks that a replay by id does not read the archive, and that an erasure reads it once.
func testArchiveCost(f *Fixture) {
	ctx, conn, lease := f.Context(), f.metered(), f.Claim(1, "me")
	publish := func(messages ...dialect.Message) {
		f.Insert(messages...)
		f.settleOnly(lease, dialect.Settlement{Archive: true, Published: RefsOf(f.Ready(1, 0, dialect.Limit{Rows: len(messages)}))})
	}
	fill := func(batches int) {
		for range batches {
			publish(ofOwnKeys("other", 250)...)
		}
	}
	first := Message("first", Key(0))
	publish(first)
	source := selection.New(f.Resolved(), conn, Lanes)
	replay := func() error {
		var q selection.Request
		q.IDs = [][16]byte{first.ID}
		f.OK(source.Begin(ctx, &q))
		plan, err := source.PlanReplay(ctx, q, selection.Options{})
		f.OK(err)
		f.Is("messages to replay", plan.Len, 1)
		f.Is("the replay warns of the order", plan.Order.Doubt != "", true)
		return plan.Close()
	}
	fill(2)
	few := f.reads(conn, "{done}", "a replay", replay)
	fill(4)
	if many := f.reads(conn, "{done}", "a replay", replay); many > few*3/2+20 {
		f.Errorf("a replay by id takes %d reads, and %d with a third of the archive", many, few)
	}

	publish(Message("last", Key(0)))
	once := f.reads(conn, "{done}", "a list", func() error {
		return second(sqlrepair.New(f.Resolved().SQL(), conn).Done(ctx, dialect.Filter{}, dialect.Cursor{Until: lastMicro}, math.MaxInt32))
	})
	erasure := f.reads(conn, "{done}", "an erasure", func() error {
		n, err := sqlkey.New(f.Resolved(), conn, Key(0)).Erasable(ctx)
		f.Is("erasure", n, sqlkey.Erasure{Erased: 2})
		return err
	})
	if erasure > once*3/2+40 {
		f.Errorf("an erasure takes %d reads, and a list of the archive %d", erasure, once)
	}
}

// lastMicro is a time in 2090, in Unix microseconds.
const lastMicro = 3_800_000_000_000_000

// testPartsCost checks that a discard finds the other parts of an oversized message without reading other letters.
func testPartsCost(f *Fixture) {
	ctx, conn, lease := f.Context(), f.metered(), f.Claim(1, "me")
	store := func(messages []dialect.Message, parts int) {
		var s dialect.Settlement
		for i := range messages {
			m := &messages[i]
			m.ID, m.Type = selection.PartID(messages[i-i%parts].ID, i%parts), frozen.UndecodableType
			m.Headers = fmt.Sprintf(`{%q:%q}`, frozen.ReasonHeader, "too large"+frozen.PartSuffix(i%parts, parts))
		}
		f.Insert(messages...)
		for _, row := range RefsOf(f.Ready(1, 0, dialect.Limit{Rows: len(messages)})) {
			s.Failed = append(s.Failed, failed(row, "dead"))
		}
		f.settleOnly(lease, s)
	}
	discard := func(ids ...[16]byte) func() error {
		return func() error {
			set, err := selection.New(f.Resolved(), conn, Lanes).ForDiscard(ctx, selection.Filter{Filter: dialect.Filter{IDs: ids}}, 0)
			f.OK(err)
			f.Is("selected and further parts", []int{set.Len, set.OtherParts}, []int{3, 3 - len(ids)})
			return set.Close()
		}
	}
	parts := lettered("a a a")
	store(parts, 3)
	store(ofOwnKeys("other", 200), 2)
	few := f.parkedReads(conn, "a discard", discard(parts[0].ID))
	store(ofOwnKeys("other", 600), 2)
	if many := f.parkedReads(conn, "a discard", discard(parts[0].ID)); many > few*3/2+20 {
		f.Errorf("a discard takes %d reads, and %d with a quarter of the letters", many, few)
	}
	for _, ids := range [][][16]byte{{parts[2].ID}, {parts[1].ID, parts[2].ID}, {parts[0].ID, parts[2].ID}} {
		f.OK(discard(ids...)())
	}
}

// testManyKeysOfLane discards and restores more keys of a lane than one statement names.
func testManyKeysOfLane(f *Fixture) {
	const keys = selection.Step + 1
	ctx, box, lease := f.Context(), f.bound(), f.Claim(1, "me")
	for _, topic := range []string{"dead", "held", "older", "newer"} {
		f.Insert(ofOwnKeys(topic, keys)...)
	}
	rows := RefsOf(f.Ready(1, 0, dialect.Limit{Rows: 2 * keys}))
	settlement := dialect.Settlement{Hold: rows[keys:]}
	for _, row := range rows[:keys] {
		settlement.Failed = append(settlement.Failed, failed(row, "dead*"))
	}
	f.settleOnly(lease, settlement)
	s, err := box.SelectDiscard(ctx, outbox.Filter{Topic: "dead"}, 0)
	f.OK(err)
	f.Is("order of the discard", s.Order(), outbox.Order{Released: 3 * keys})
	f.OK(s.Close())

	f.Is("discarded", f.number(box.Discard(ctx, outbox.Filter{Topic: "newer", States: []string{dialect.Ready}}, 0)), keys)
	searches := 0
	source := selection.New(engine.New(f.Engine.Dialect, watchedKeys{
		Store: f.Store, before: func(bool) error { return nil },
		saw: func(statement string) { searches += strings.Count(statement, " AND seq < ") },
	}), f.DB, Lanes)
	var q selection.Request
	q.All, q.Outcome = true, dialect.Discarded
	f.OK(source.Begin(ctx, &q))
	f.Is("restored", f.number(source.RunReplay(ctx, q, selection.Options{})), keys)
	f.Is("searches of the ready table", searches, 1)
	f.Is("ready", f.Count(`SELECT COUNT(*) FROM {ready}`), 0)
	f.Invariant()
}
