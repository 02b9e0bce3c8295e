package subscription_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/move"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func says(t *testing.T, err, kind error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got %v, want %q with %q", err, kind, text)
	}
}

// A producer is an outbox on which subscribers are not enabled yet.
type producer struct {
	*outbox.Outbox
	t *testing.T
}

func newProducer(t *testing.T) producer {
	t.Helper()
	db, err := sqlite.Open(filepath.Join(t.TempDir(), "orders.db"))
	check(t, err)
	t.Cleanup(func() { _ = db.Close() })
	box, err := outbox.New(db, sqlite.New(), outbox.Config{})
	check(t, err)
	_, err = box.Migrate(t.Context())
	check(t, err)
	return producer{box, t}
}

func enabled(t *testing.T) producer {
	t.Helper()
	p := newProducer(t)
	check(t, p.EnableSubscribers(t.Context(), 0))
	return p
}

// publish publishes a message of the topic orders for each payload.
func (p producer) publish(key string, payloads ...string) {
	p.t.Helper()
	var messages []outbox.Message
	for _, payload := range payloads {
		messages = append(messages, outbox.Message{Topic: "orders", Key: key, Type: "t", ContentType: "text/plain", Payload: []byte(payload)})
	}
	check(p.t, p.InTx(p.t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := p.Enqueue(ctx, tx, messages...)
		return err
	}))
	check(p.t, p.drain())
}

func (p producer) drain() error {
	r, err := relay.New(p.Outbox, subscription.NewPublisher(), relay.Config{UntilEmpty: true})
	check(p.t, err)
	return r.Run(p.t.Context())
}

func (p producer) exec(statement string) {
	p.t.Helper()
	_, err := p.DB().ExecContext(p.t.Context(), statement)
	check(p.t, err)
}

// A subscriber is a consumer whose database is in memory.
type subscriber struct {
	receive.Memory
	position.Keeper
	identity string
	log      bytes.Buffer

	mu       sync.Mutex
	bodies   []string
	largest  int // batch, in bytes
	losses   []receive.Loss
	warning  error
	caughtUp bool
}

func (s *subscriber) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (*subscriber) Consumer() string       { return "billing" }
func (s *subscriber) Past() receive.Past   { return receive.Past{Identity: s.identity} }
func (s *subscriber) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(&s.log, nil)) }
func (s *subscriber) Waiting(n int64)      { s.with(func() { s.caughtUp = n == 0 }) }
func (s *subscriber) Warn(err error)       { s.with(func() { s.warning = err }) }

func (s *subscriber) Lost(_ context.Context, loss receive.Loss) error {
	s.with(func() { s.losses = append(s.losses, loss) })
	return nil
}

func (s *subscriber) Store(_ context.Context, batch []receive.Delivery) error {
	s.with(func() {
		size := 0
		for i := range batch {
			s.bodies = append(s.bodies, string(batch[i].Body))
			size += len(batch[i].Body)
		}
		s.largest = max(s.largest, size)
	})
	return nil
}

// subscribe runs a new subscriber until stop is called.
func (p producer) subscribe(identity string) (_ *subscriber, stop func()) {
	s := &subscriber{Keeper: lasting{new(position.Memory)}, identity: identity}
	return s, p.run(s)
}

func (p producer) run(s *subscriber) (stop func()) {
	source, err := subscription.NewSource(p.Outbox, subscription.SourceConfig{Topics: []string{"orders"}})
	check(p.t, err)
	ctx, cancel := context.WithCancel(position.WithKeeper(p.t.Context(), s))
	var running sync.WaitGroup
	running.Go(func() {
		if err := source.Receive(ctx, s); ctx.Err() == nil {
			p.t.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(stop)
	return stop
}

// lasting is a keeper whose positions are not stale.
type lasting struct{ *position.Memory }

func (k lasting) Read(ctx context.Context) (position.Snapshot, error) {
	snapshot, err := k.Memory.Read(ctx)
	for key, p := range snapshot.Positions {
		p.Stale = false
		snapshot.Positions[key] = p
	}
	return snapshot, err
}

// await waits for up to five minutes of virtual time.
func (s *subscriber) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for range 300 {
		ok := false
		if s.with(func() { ok = done() }); ok {
			return
		}
		<-time.After(time.Second)
	}
	t.Fatalf("waited in vain for %s", what)
}

func TestNewSourceRefuses(t *testing.T) {
	p := newProducer(t)
	var many []string
	for i := range 257 {
		many = append(many, fmt.Sprint("topic", i))
	}
	for text, cfg := range map[string]subscription.SourceConfig{
		"must name each topic":       {},
		"must be text that is not":   {Topics: []string{"orders", ""}},
		`the pattern "orders.*"`:     {Topics: []string{"orders.*"}},
		`the pattern "orders.>"`:     {Topics: []string{"orders.>"}},
		`the pattern "#"`:            {Topics: []string{"#"}},
		`the pattern "a/+/b"`:        {Topics: []string{"a/+/b"}},
		`the pattern "^orders"`:      {Topics: []string{"^orders"}},
		"a name of 256 bytes":        {Topics: []string{strings.Repeat("a", 256)}},
		"the limit is 256":           {Topics: many},
		"SourceConfig.Name must be ": {Topics: many[:1], Name: "\xff"},
	} {
		_, err := subscription.NewSource(p.Outbox, cfg)
		says(t, err, outbox.ErrInvalid, text)
	}
	_, err := subscription.NewSource(p.Outbox, subscription.SourceConfig{Topics: append(many[:253], "c#", "c++", "a->b")})
	check(t, err)
}

func TestNothingRunsUntilSubscribersAreEnabled(t *testing.T) {
	p := newProducer(t)
	source, err := subscription.NewSource(p.Outbox, subscription.SourceConfig{Topics: []string{"orders"}})
	check(t, err)
	says(t, source.Receive(t.Context(), new(subscriber)), outbox.ErrNotReady, "outbox subscribers --enable")
	says(t, p.drain(), outbox.ErrNotReady, "outbox subscribers --enable")
}

func TestEnableKeepsTheCap(t *testing.T) {
	p := newProducer(t)
	for _, step := range [][2]time.Duration{{0, outbox.DefaultMaxLag}, {time.Hour, time.Hour}, {0, time.Hour}} {
		check(t, p.EnableSubscribers(t.Context(), step[0]))
		if got, err := p.Subscribers(t.Context()); err != nil || got.MaxLag != step[1] {
			t.Errorf("after a call with %v, the cap is %v (%v), want %v", step[0], got.MaxLag, err, step[1])
		}
	}
	says(t, p.EnableSubscribers(t.Context(), -1), outbox.ErrInvalid, "maxLag")
}

func TestEnableRefusesARelayThatWouldPurge(t *testing.T) {
	p, ctx := newProducer(t), t.Context()
	e := engine.Of(p.Outbox)
	for owner, spares := range map[string]bool{"old": false, "new": true} {
		check(t, e.Announce(ctx, p.DB(), owner, time.Hour))
		check(t, control.Confirm(ctx, e, p.DB(), owner, control.Follower{SparesUnread: spares}))
	}
	says(t, p.EnableSubscribers(ctx, 0), outbox.ErrNotReady, `["old"]: upgrade them`)
	check(t, e.Withdraw(ctx, p.DB(), "old"))
	check(t, p.EnableSubscribers(ctx, 0))
}

func TestEnableRefusesAConsumersOutbox(t *testing.T) {
	p := newProducer(t)
	check(t, engine.Of(p.Outbox).Report(t.Context(), p.DB(), "a receiver", "{}", time.Hour))
	says(t, p.EnableSubscribers(t.Context(), 0), outbox.ErrNotReady, "name the producer's outbox")
}

// TestStagingCopyForgetsSubscribers follows docs/operate/backups.md.
func TestStagingCopyForgetsSubscribers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := enabled(t)
		s, stop := p.subscribe("")
		s.await(t, "the first report", func() bool { return s.caughtUp })
		stop()
		p.exec(`DELETE FROM outbox_control`)
		check(t, p.EnableSubscribers(t.Context(), 0))
		if got, err := p.Subscribers(t.Context()); err != nil || len(got.List) > 0 {
			t.Errorf("got %+v (%v), want no subscriber", got.List, err)
		}
	})
}

// raced is a keeper in which another instance makes each move first.
type raced struct{ position.Keeper }

func (k raced) Move(ctx context.Context, moves ...position.Move) error {
	return errors.Join(k.Keeper.Move(ctx, moves...), position.ErrElsewhere)
}

func TestInstanceThatLosesTheFirstRaceCounts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &subscriber{Keeper: raced{new(position.Memory)}}
		enabled(t).run(s)
		<-time.After(time.Second)
		s.await(t, "a count", func() bool { return s.caughtUp })
	})
}

// TestLaterTopicClosesNoGap gives a reader a known row beyond an open settle, as a topic that is added with a start does.
func TestLaterTopicClosesNoGap(t *testing.T) {
	p, ctx := enabled(t), t.Context()
	p.publish("k", slices.Repeat([]string{"m"}, 100)...)
	p.exec(`CREATE TABLE open AS SELECT * FROM outbox_done WHERE pos = 99`)
	p.exec(`DELETE FROM outbox_done WHERE pos = 99`)
	p.exec(`UPDATE outbox_lane SET owner = 'settling'`)
	feed, err := donelog.OpenFeed(ctx, engine.Of(p.Outbox), p.DB())
	check(t, err)
	newest, err := feed.Seek(ctx, time.Now().Add(time.Hour).UnixMicro())
	check(t, err)
	reader, read := feed.Reader(donelog.NewCensus([]string{"orders"}, ""), donelog.Place{}, newest), 0
	readAll := func() {
		for range 10 {
			rows, err := reader.Next(ctx)
			check(t, err)
			read += len(rows)
		}
	}
	readAll()
	p.exec(`INSERT INTO outbox_done SELECT * FROM open`)
	p.exec(`UPDATE outbox_lane SET owner = ''`)
	if readAll(); read != 100 || reader.Position() != newest {
		t.Errorf("%d of 100 rows were read, and the position is %v, want %v", read, reader.Position(), newest)
	}
}

// restart runs a stopped subscriber again, until it has caught up.
func (p producer) restart(s *subscriber) {
	p.t.Helper()
	s.caughtUp = false
	stop := p.run(s)
	defer stop()
	s.await(p.t, "the subscriber to catch up", func() bool { return s.caughtUp })
}

func (p producer) purgeAll() {
	p.t.Helper()
	_, err := p.Purge(p.t.Context(), 0, 0)
	check(p.t, err)
}

func TestDeletesWithoutACut(t *testing.T) {
	for name, c := range map[string]struct {
		between func(p producer, s *subscriber)
		losses  int
	}{
		"a purge that ignores subscribers follows ours": {losses: 1, between: func(p producer, _ *subscriber) {
			p.publish("k", "unread")
			p.purgeAll()
			p.exec(`DELETE FROM outbox_done`)
		}},
		"a restore brings back an empty log": {between: func(p producer, s *subscriber) {
			p.purgeAll()
			p.exec(`CREATE TABLE backup AS SELECT * FROM outbox_receiver`)
			p.publish("k", "undone")
			p.restart(s)
			p.exec(`DELETE FROM outbox_done; DELETE FROM outbox_receiver; INSERT INTO outbox_receiver SELECT * FROM backup`)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p, s := enabled(t), &subscriber{Keeper: lasting{new(position.Memory)}}
				p.publish("k", "1", "2")
				p.restart(s)
				c.between(p, s)
				p.publish("k", "last")
				p.restart(s)
				if len(s.losses) != c.losses || s.bodies[len(s.bodies)-1] != "last" {
					t.Errorf("got %q and the losses %+v, want %d", s.bodies, s.losses, c.losses)
				}
			})
		})
	}
}

func TestFirstRunBesideARelayThatKeepsNothing(t *testing.T) {
	for spares, losses := range map[bool]int{false: 1, true: 0} {
		bubble.Test(t, func(t *testing.T) {
			p, s := enabled(t), &subscriber{Keeper: lasting{new(position.Memory)}}
			e := engine.Of(p.Outbox)
			check(t, control.ReportNoRetention(t.Context(), e, p.DB()))
			check(t, e.Announce(t.Context(), p.DB(), "relay", time.Hour))
			check(t, control.Confirm(t.Context(), e, p.DB(), "relay", control.Follower{SparesUnread: spares}))
			p.restart(s)
			all, err := p.Subscribers(t.Context())
			if err != nil || len(s.losses) != losses || len(all.OlderRelays) != losses {
				t.Errorf("got the losses %+v and the older relays %q (%v), want %d of each", s.losses, all.OlderRelays, err, losses)
			}
		})
	}
}

func TestSimilarTopicIsLoggedOnce(t *testing.T) {
	for topic, warnings := range map[string]int{"order": 1, "refunds": 0, "orders": 0} {
		bubble.Test(t, func(t *testing.T) {
			p := enabled(t)
			p.publish("k", "1")
			p.exec(`UPDATE outbox_done SET topic = '` + topic + `'`)
			s, stop := p.subscribe("")
			<-time.After(2 * time.Minute)
			stop()
			if got := strings.Count(s.log.String(), "mistyped"); got != warnings {
				t.Errorf("beside the topic %s, the log has %d warnings, want %d: %s", topic, got, warnings, &s.log)
			}
		})
	}
}

func TestLargePayloadsComeInSmallBatches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := enabled(t)
		want := slices.Repeat([]string{"small"}, 300)
		for i := range 24 {
			want = append(want, strings.Repeat(string(rune('a'+i)), 1<<19))
		}
		want = append(want, "last")
		p.publish("k", want...)
		s, _ := p.subscribe("")
		s.await(t, "all messages", func() bool { return s.caughtUp })
		if !slices.Equal(s.bodies, want) || s.largest > 5<<20 {
			t.Errorf("%d of %d messages came, in batches of up to %d bytes", len(s.bodies), len(want), s.largest)
		}
	})
}

func TestErasedMessagesAreCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := enabled(t)
		p.publish("gone", "secret", "secret")
		p.publish("k", "kept")
		erase := func(want outbox.Erasure) {
			t.Helper()
			if got, err := p.Erase(t.Context(), "gone"); err != nil || got != want {
				t.Errorf("got %+v (%v), want %+v", got, err, want)
			}
		}
		erase(outbox.Erasure{Left: 2, Unread: 2}) // the first subscriber is awaited
		other := control.Progress{Name: "other", Topics: []string{"orders"}, Place: donelog.Place{Pos: 1}}
		check(t, other.Report(t.Context(), engine.Of(p.Outbox), p.DB()))
		erase(outbox.Erasure{Erased: 1, Left: 1, Unread: 1, UnreadBy: "other"})
		other.Topics = []string{"refunds"}
		check(t, other.Report(t.Context(), engine.Of(p.Outbox), p.DB()))
		erase(outbox.Erasure{Erased: 1, Earlier: 1})
		s, stop := p.subscribe("")
		s.await(t, "all messages", func() bool { return s.caughtUp })
		stop()
		if !slices.Equal(s.bodies, []string{"kept"}) || !strings.Contains(s.log.String(), "messages=2") {
			t.Errorf("got %q, and the log %s", s.bodies, &s.log)
		}
	})
}

func TestUnseenMessagesAreALoss(t *testing.T) {
	for reason, cause := range map[string]func(producer){
		"knows nothing of subscribers": func(p producer) {
			check(p.t, control.ReportNoRetention(p.t.Context(), engine.Of(p.Outbox), p.DB()))
		},
		"has started again": func(p producer) {
			p.exec(`UPDATE outbox_done SET done_at = done_at + 3600000000 WHERE pos = 1`)
		},
	} {
		t.Run(reason, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := enabled(t)
				p.publish("k", "1", "2")
				s, stop := p.subscribe("")
				<-time.After(3 * time.Minute)
				s.await(t, "two messages and no loss", func() bool { return len(s.bodies) == 2 && len(s.losses) == 0 })
				cause(p)
				s.await(t, "a loss", func() bool { return len(s.losses) > 0 })
				<-time.After(3 * time.Minute)
				stop()
				if len(s.losses) != 1 || !strings.Contains(s.losses[0].Reason, reason) {
					t.Errorf("got %+v, want one loss", s.losses)
				}
			})
		})
	}
}

func TestTwoDatabasesWithOneName(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := enabled(t)
		shared := func() bool {
			all, err := p.Subscribers(t.Context())
			check(t, err)
			return all.List[0].Shared
		}
		first, _ := p.subscribe("first")
		<-time.After(time.Second)
		p.subscribe("first") // another instance
		<-time.After(2 * time.Minute)
		if shared() {
			t.Error("two instances count as two databases")
		}
		_, stop := p.subscribe("second")
		first.await(t, "the producer to know", shared)
		p.publish("k", "1")
		<-time.After(time.Minute)
		if n, err := p.Purge(t.Context(), 0, 0); n > 0 || err != nil {
			t.Errorf("the purge has taken %d messages (%v), which one of the two may lack", n, err)
		}
		stop()
		first.await(t, "the producer to forget", func() bool { return !shared() && first.warning == nil })
	})
}

// slow is a keeper that calls a function after its first read.
type slow struct {
	position.Keeper
	after func()
}

func (k *slow) Read(ctx context.Context) (position.Snapshot, error) {
	snapshot, err := k.Keeper.Read(ctx)
	if after := k.after; after != nil {
		k.after = nil
		after()
	}
	return snapshot, err
}

func TestSlowInstanceReportsNoLoss(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, quick := enabled(t), &subscriber{Keeper: lasting{new(position.Memory)}}
		p.publish("k", "1")
		p.restart(quick)
		s := &subscriber{Keeper: &slow{quick.Keeper, func() {
			p.publish("k", "2", "3")
			p.restart(quick)
			p.purgeAll()
		}}}
		p.restart(s)
		if len(quick.bodies) != 3 || len(s.losses) > 0 {
			t.Errorf("the quick instance has %q, and the slow one reports %+v", quick.bodies, s.losses)
		}
	})
}

func TestLateFirstSubscriberReportsALoss(t *testing.T) {
	t.Run("in place", func(t *testing.T) { testLateFirstSubscriber(t, func(_ *testing.T, p producer) producer { return p }) })
	t.Run("after a move", func(t *testing.T) {
		testLateFirstSubscriber(t, func(t *testing.T, p producer) producer {
			t.Helper()
			target := newProducer(t)
			_, err := move.Run(t.Context(), p.Outbox, target.Outbox, move.Config{})
			check(t, err)
			return target
		})
	})
}

func testLateFirstSubscriber(t *testing.T, then func(*testing.T, producer) producer) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		p, s := enabled(t), &subscriber{Keeper: lasting{new(position.Memory)}}
		p.publish("k", "1")
		<-time.After(outbox.DefaultMaxLag + time.Hour)
		p.purgeAll()
		p = then(t, p)
		p.publish("k", "2")
		p.restart(s)
		if !slices.Equal(s.bodies, []string{"2"}) || len(s.losses) != 1 || !s.losses[0].BeforeStart {
			t.Errorf("got %q and %+v, want the second message and one loss from before the start", s.bodies, s.losses)
		}
	})
}
