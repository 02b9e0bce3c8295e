package storetest

import (
	"database/sql"
	"math"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
)

// subscriberRole is not among the conformance suite's roles.
const subscriberRole = conformance.Role(sqlstore.SubscriberRole)

// enableSubscribers reports false if the server's done table is no log.
func (f *Fixture) enableSubscribers() bool {
	f.Helper()
	if check := f.Resolved().SQL().CheckLog; check != nil {
		if refusal := check(f.Context(), f.DB); refusal != nil {
			f.Says(f.Box(f.DB).EnableSubscribers(f.Context(), 0), refusal.Error())
			return false
		}
	}
	f.OK(f.Box(f.DB).EnableSubscribers(f.Context(), 0))
	return true
}

// publishInLane publishes n messages of a topic in one settle of lane 1.
func (f *Fixture) publishInLane(lease dialect.Lease, topic string, n int) {
	f.Helper()
	f.Insert(ofOwnKeys(topic, n)...)
	f.settleOnly(lease, dialect.Settlement{Archive: true, Published: RefsOf(f.Ready(1, 0, dialect.Limit{Rows: n}))})
}

// pollCalls returns each statement of a subscriber's poll at a row.
func (f *Fixture) pollCalls(tables *sqlrepair.Tables, pos int64) map[string]func() error {
	ctx := f.Context()
	in := func(do func(sqlrepair.Poll) error) func() error {
		return func() error { return tables.Poll(ctx, do) }
	}
	return map[string]func() error{
		"the last pos": func() error { return second(tables.LastPos(ctx)) },
		"a batch": in(func(p sqlrepair.Poll) error {
			_, _, err := p.Rows(ctx, nil, pos, []string{"a", "b"}, dialect.Limit{Rows: 20, Bytes: 1 << 20})
			return err
		}),
		"two gaps": in(func(p sqlrepair.Poll) error {
			return second(p.FirstIn(ctx, []sqlrepair.Numbers{{First: pos, Last: pos}, {First: pos + 2, Last: pos + 3}}))
		}),
		"the bounds": in(func(p sqlrepair.Poll) error {
			return second(p.Bounds(ctx, []int64{pos, pos + 1}, control.Log{}.Watched()))
		}),
		"the first rows": func() error { return second(tables.After(ctx, pos, 1)) },
		"the row before": func() error { return second(tables.Through(ctx, pos)) },
		"a count":        func() error { return second(tables.CountAfter(ctx, pos, 20)) },
	}
}

// testSubscriberCost checks that a poll costs the same, however many rows come before and after it. The session has
// planned its statements while the table was empty.
func testSubscriberCost(f *Fixture) {
	if !f.enableSubscribers() {
		return
	}
	conn, lease := f.metered(), f.Claim(1, "me")
	tables := sqlrepair.New(f.Resolved().SQL(), conn)
	for range 10 {
		for _, call := range f.pollCalls(tables, 0) {
			f.OK(call())
		}
	}
	costs := func(settles int) map[string]int64 {
		var middle sqlrepair.Place
		for i := range settles {
			f.publishInLane(lease, "a", 100)
			if i == settles/2 {
				var err error
				middle, err = tables.Through(f.Context(), math.MaxInt64)
				f.OK(err)
			}
		}
		counts := make(map[string]int64)
		for name, call := range f.pollCalls(tables, middle.Pos) {
			counts[name] = f.reads(conn, "{done}", name, call)
		}
		return counts
	}
	few := costs(4)
	for name, many := range costs(12) {
		if many > few[name]*3/2+20 {
			f.Errorf("%s takes %d reads, and %d with a quarter of the log", name, many, few[name])
		}
	}
}

// testCounterPassesPurgedRows gives the log a cut that its counter has never reached, as a copy of the rows does.
func testCounterPassesPurgedRows(f *Fixture) {
	if !f.enableSubscribers() {
		return
	}
	const cut = 3_000_000_000
	ctx, box, lease := f.Context(), f.Box(f.DB), f.Claim(1, "me")
	f.OK(control.MarkCut(ctx, f.Store, f.DB, 0, sqlrepair.Place{Pos: cut, At: 1}))
	for n := 1; n <= 2; n++ {
		f.OK(second(box.Migrate(ctx)))
		f.publishInLane(lease, "a", 1)
		f.Is("numbers above the cut", f.Count(`SELECT COUNT(DISTINCT pos) FROM {done} WHERE pos > 3000000000`), n)
	}
	f.Is("rows", f.Count(`SELECT COUNT(*) FROM {done}`), 2)
}

// subscribe runs the statements of subscribers, of their purge and of their move. It deletes no row.
func (f *Fixture) subscribe(tables *sqlrepair.Tables) {
	ctx, calls := f.Context(), f.pollCalls(tables, 0)
	for _, name := range []string{"the last pos", "a batch", "two gaps", "the bounds", "the first rows", "the row before", "a count"} {
		f.OK(calls[name]())
	}
	f.OK(second(tables.LowestSince(ctx, 1)))
	f.OK(second(tables.HighestBefore(ctx, 1)))
	f.OK(second(tables.RepeatedPos(ctx)))
	f.OK(tables.DeleteDone(ctx, 1, sqlrepair.Place{Pos: 2, At: 3}, 4))
	f.OK(second(tables.CountBefore(ctx, sqlrepair.Place{Pos: 1, At: 2}, 9)))
	f.OK(tables.DeleteReport(ctx, "nobody"))
}

// nameless is a sink that a source never reaches.
type nameless struct{ receive.Sink }

func (nameless) Consumer() string { return "" }

// checkSubscriberGrants checks that a subscriber's role suffices and allows nothing else, and that the other roles can do their part.
func (f *Fixture) checkSubscriberGrants(as As) {
	ctx := f.Context()
	if !f.enableSubscribers() {
		return
	}
	defer f.Exec(`DELETE FROM {control}`)
	lease := f.Claim(1, "me")
	f.publishInLane(lease, "subscribed", 3)
	f.OK(f.Store.Release(ctx, f.DB, lease))

	open := func(db *sql.DB) (*donelog.Feed, error) { return donelog.OpenFeed(ctx, engine.Of(f.Box(db)), db) }
	f.Says(second(open(f.Role(as, conformance.Relay).DB)), "the user lacks", "--subscriber-role")
	source, err := subscription.NewSource(f.Box(f.Role(as, conformance.Consumer).DB), subscription.SourceConfig{Topics: []string{"subscribed"}, Name: "billing"})
	f.OK(err)
	f.Says(source.Receive(ctx, nameless{}), "--subscriber-role")
	own := f.Role(as, subscriberRole)
	feed, err := open(own.DB)
	f.OK(err)
	rows, err := feed.Reader(donelog.NewCensus([]string{"subscribed"}, ""), donelog.Place{}, donelog.Place{}).Next(ctx)
	f.OK(err)
	f.Is("rows", len(rows), 3)
	f.OK(second(feed.Resume(ctx, 0, rows[0].Place, 0)))
	f.OK(control.Progress{Name: "billing", Place: rows[0].Place}.Report(ctx, engine.Of(f.Box(own.DB)), own.DB))
	for _, statement := range []string{
		"SELECT lane FROM {ready}", "SELECT lane FROM {parked}", "DELETE FROM {done}", "UPDATE {done} SET lane = 0", "UPDATE {lane} SET epoch = 0",
		"DELETE FROM {control}", "UPDATE {meta} SET lanes = 1",
	} {
		if _, err := own.DB.ExecContext(ctx, f.SQL(statement)); err == nil {
			f.Errorf("a subscriber may run %s", statement)
		}
	}

	relay, operator := f.Box(f.Role(as, conformance.Relay).DB), f.Box(f.Role(as, conformance.Operator).DB)
	f.OK(second(relay.Purge(ctx, 0, 0)))
	for _, box := range []*outbox.Outbox{relay, operator} {
		all, err := box.Subscribers(ctx)
		f.OK(err)
		f.Is("subscribers", len(all.List), 1)
		f.Is("unread messages after a purge", all.List[0].Unread, 2)
		f.Is("the cap", all.MaxLag, 7*24*time.Hour)
	}
	p, err := operator.As("me", "")
	f.OK(err)
	f.OK(p.RemoveSubscriber(ctx, "billing"))
	purged, err := operator.Purge(ctx, 0, 0)
	f.OK(err)
	f.Is("purged once the subscriber is removed", purged, 3)
}
