package nats_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// blindUser may not ask for a stream's settings and state.
const blindUser = `{user: blind, password: ` + password + `, permissions: {publish: {deny: "$JS.API.STREAM.INFO.*"}}}` + "\n"

var asBlind = natsgo.UserInfo("blind", password)

// loseCommits stores 5 messages and then 20 more, which the database loses. The source keeps running.
func (s *shop) loseCommits(m *memory, source receive.Source) {
	s.connect(m, source)
	s.send(5, 0)
	s.awaitAll()
	restore := m.backUp()
	s.send(20, 0)
	s.awaitAll()
	restore()
}

// replaceDurable creates the durable anew at a sequence, as an operator would.
func (s *shop) replaceDurable(start uint64) {
	s.must(s.js.DeleteConsumer(s.t.Context(), s.name, numbered.Consumer))
	s.durable(jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: start})
}

func TestSourceRepairsItsDatabase(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{Users: blindUser})
	t.Run("Busy", func(t *testing.T) {
		forEachFilter(t, b, jetstream.StreamConfig{}, func(s *shop, source *nats.Source, _ bool) {
			m := newMemory()
			s.loseCommits(m, source)
			s.send(5, 0)
			s.awaitIntact(m)
		})
	})
	t.Run("Idle", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.connect(m, s.filtered())
		s.loseCommits(m, s.filtered())
		s.awaitIntact(m)
	})
	t.Run("Blind", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.loseCommits(m, s.filtered(asBlind))
		s.send(1, 0)
		s.awaitIntact(m)
	})
	t.Run("BeforeThePosition", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		restore := m.backUp()
		s.loseCommits(m, s.filtered())
		restore()
		s.send(1, 0)
		s.awaitIntact(m)
	})
	t.Run("KeptForAnother", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{Retention: jetstream.InterestPolicy}), newMemory()
		_, err := s.js.CreateConsumer(t.Context(), s.name, jetstream.ConsumerConfig{Durable: "slow"})
		s.must(err)
		s.loseCommits(m, s.filtered())
		s.send(1, 0)
		s.awaitIntact(m)
	})
	// The messages are dense and sparse, small and large.
	t.Run("Restarted", func(t *testing.T) {
		random := level.Rand(t)
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.filtered(), 1)
		restore := m.backUp()
		for range 8 {
			s.send(60+random.IntN(100), 0)
			s.junk("other", random.IntN(100))
			s.send(3, 150_000)
		}
		s.catchUp(m, s.filtered(), 1)
		restore()
		held, release := s.hold()
		s.connect(m, s.filtered())
		held()
		m.with(func() {
			if m.waiting < int64(s.sent-1) {
				t.Errorf("%d messages wait, want at least the %d that the database has lost", m.waiting, s.sent-1)
			}
		})
		s.connect(m, s.filtered())
		release()
		s.awaitIntact(m)
	})
}

// The database has lost messages that the stream has removed. The report tells when they begin.
func TestSourceCannotReadAgain(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{Users: blindUser})
	count := map[bool]int64{false: 20} // by filtered
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.InterestPolicy, jetstream.WorkQueuePolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			forEachFilter(t, b, jetstream.StreamConfig{Retention: retention}, func(s *shop, source *nats.Source, filtered bool) {
				m, began := newMemory(), time.Now()
				if filtered {
					s.junk("other", 1) // keeps the front of a work queue
				}
				s.connect(m, source)
				s.send(5, 0)
				s.awaitAll()
				restore, saved := m.backUp(), time.Now()
				s.send(20, 0)
				s.awaitAll()
				if retention == jetstream.LimitsPolicy {
					s.must(s.stream().Purge(s.t.Context()))
				}
				restore()
				s.send(1, 0)
				s.awaitAll()
				s.wantLoss(m, count[filtered], "has dropped messages")
				if s.t.Failed() {
					return
				}
				if since := m.losses[0].Since; since.After(saved) || since.Before(began) {
					s.t.Errorf("the loss begins at %v, want shortly before %v", since, saved)
				}
			})
		})
	}
	t.Run("IdleAndBlind", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy}), newMemory()
		s.loseCommits(m, s.filtered(asBlind))
		s.awaitMemory(m, "a loss", func() bool { return len(m.losses) > 0 })
		s.send(1, 0)
		s.awaitAll()
		s.wantLoss(m, 0, "has dropped messages")
	})
}

// A receiver without positions has read a quiet subject, and the stream has since dropped the messages of others.
func TestSourceAfterAnUpgrade(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	older := func(s *shop, m *memory) {
		m.untracked = true
		s.catchUp(m, s.filtered(), 3)
		s.junk("other", 20)
		m.untracked = false
		m.edit(func(p *position.Position) { p.Stale = true })
	}
	short := jetstream.StreamConfig{MaxMsgs: 10}
	t.Run("WithoutAPast", func(t *testing.T) {
		whilePresent(t, b, short, func(s *shop, m *memory) bool {
			older(s, m)
			m.past = receive.Past{Recent: time.Now()}
			s.catchUp(m, s.filtered(), 1)
			return time.Since(m.past.Recent) >= longestAbsence
		})
	})
	t.Run("AfterARollback", func(t *testing.T) {
		whilePresent(t, b, short, func(s *shop, m *memory) bool {
			s.catchUp(m, s.filtered(), 1)
			older(s, m)
			began := time.Now()
			m.past.CaughtUp = began
			s.catchUp(m, s.filtered(), 1)
			return time.Since(began) >= longestAbsence
		})
	})
	t.Run("InboxHasForgotten", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.filtered(), 1)
		older(s, m)
		clear(m.stored)
		m.past.Recent = time.Now()
		s.catchUp(m, s.filtered(), 1)
		s.awaitIntact(m)
	})
	t.Run("DroppedWhileStopped", func(t *testing.T) {
		s, m := newShop(t, b.Address, short), newMemory()
		older(s, m)
		s.catchUp(m, s.filtered(), 1)
		s.wantLoss(m, 0, "may have had its subjects")
	})
}

// The position of a quiet subject follows a stream that is shorter than the time between two looks.
func TestSourceFollowsAFastStream(t *testing.T) {
	level.Long(t, "waits for the source's periodic checks")
	t.Parallel()
	whilePresent(t, natstest.New(t, natstest.Config{}), jetstream.StreamConfig{MaxMsgs: 5}, followFastStream)
}

func followFastStream(s *shop, m *memory) (stalled bool) {
	for range 3 {
		began := time.Now()
		s.connect(m, s.filtered())
		s.awaitPull()
		s.junk("other", 20)
		s.send(1, 0)
		s.awaitAll()
		s.junk("other", 20)
		last := fmt.Sprint(s.stream().CachedInfo().State.LastSeq)
		await.True(s.t, "the position to follow", func() (there bool) {
			m.edit(func(p *position.Position) { there = p.Offset == last })
			return there
		})
		s.junk("other", 20)
		stalled = stalled || time.Since(began) >= longestAbsence
	}
	return stalled
}

func TestOperatorReplacesTheDurable(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{Users: blindUser})
	for name, options := range map[string][]natsgo.Option{"Ahead": nil, "AheadAndBlind": {asBlind}} {
		t.Run(name, func(t *testing.T) {
			s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
			source := s.source(nats.SourceConfig{}, options...)
			s.catchUp(m, source, 5)
			s.send(5, 0)
			s.replaceDurable(9)
			s.wantUndecided(m, source)
			s.catchUp(m, source, 1)
			s.awaitIntact(m)
			if len(m.positions) != 3 {
				t.Errorf("got the rows %v, want only the new position, its origin and its subject", m.positions)
			}
		})
	}
	t.Run("Skip", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.source(nats.SourceConfig{}), 5)
		s.junk("a", 5)
		s.replaceDurable(11)
		m.skip()
		s.catchUp(m, s.source(nats.SourceConfig{}), 1)
		s.awaitIntact(m)
	})
	t.Run("Back", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.source(nats.SourceConfig{}), 5)
		s.replaceDurable(1)
		clear(m.stored)
		m.bodies = nil
		s.catchUp(m, s.source(nats.SourceConfig{}), 1)
		s.awaitIntact(m)
	})
	t.Run("WithItsStream", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.source(nats.SourceConfig{}), 5)
		s.must(s.js.DeleteStream(t.Context(), s.name))
		s.create(jetstream.StreamConfig{})
		s.durable(jetstream.ConsumerConfig{})
		s.send(10, 0)
		s.catchUp(m, s.source(nats.SourceConfig{}), 1)
		s.wantLoss(m, 0, "created anew")
	})
}

// A purge moves the durable, but not the position.
func TestSourceAfterAPurge(t *testing.T) {
	t.Parallel()
	forEachFilter(t, natstest.New(t, natstest.Config{}), jetstream.StreamConfig{}, func(s *shop, source *nats.Source, filtered bool) {
		m := newMemory()
		s.catchUp(m, source, 3)
		s.must(s.stream().Purge(s.t.Context()))
		s.catchUp(m, source, 3)
		s.wantNoLoss(m)
		s.junk("a", 20)
		s.must(s.stream().Purge(s.t.Context()))
		s.catchUp(m, source, 1)
		s.wantLoss(m, map[bool]int64{false: 20}[filtered], "has dropped messages")
	})
}

// Two brokers with equal names feed one database.
func TestSourcesWithEqualNames(t *testing.T) {
	t.Parallel()
	m := newMemory()
	var shops []*shop
	for range 2 {
		s := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{})
		s.durable(jetstream.ConsumerConfig{})
		shops = append(shops, s)
	}
	for range 2 {
		for i, s := range shops {
			s.send(3+i, 0)
			s.catchUp(m, s.source(nats.SourceConfig{}), 1)
			s.wantNoLoss(m)
		}
	}
}

// In a cluster, other subjects raise a durable's sequence, and redeliveries raise its number. Together they are no loss.
func TestSourceAfterRedeliveries(t *testing.T) {
	level.Long(t, "starts a cluster")
	t.Parallel()
	_, servers := cluster(t, "", "")
	s, m := newShop(t, servers, jetstream.StreamConfig{Replicas: 3, Retention: jetstream.WorkQueuePolicy}), newMemory()
	c := s.durable(jetstream.ConsumerConfig{FilterSubjects: []string{s.name + ".a", s.name + ".b"}, AckWait: 2 * time.Second})
	held, release := s.hold()
	stop := s.connect(m, s.filtered())
	s.send(1, 0)
	held()
	s.awaitNoPulls()
	s.junk("other", 10)
	for range 2 {
		s.eventually("a redelivery", func(ctx context.Context) error {
			_, err := c.Next(jetstream.FetchContext(ctx))
			return err
		})
	}
	// The source cannot count a redelivery that crosses its acknowledgement.
	config := c.CachedInfo().Config
	config.AckWait = time.Minute
	s.eventually("a longer ack_wait", func(ctx context.Context) error {
		_, err := s.js.UpdateConsumer(ctx, s.name, config)
		return err
	})
	release()
	s.awaitAll()
	stop()
	s.catchUp(m, s.filtered(), 1)
	s.awaitIntact(m)
}

// A full stream drops old messages between the durable's creation and its first delivery.
func TestSourceBeginsInAFullStream(t *testing.T) {
	t.Parallel()
	s, m := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{MaxMsgs: 5}), newMemory()
	s.junk("a", 10)
	s.send(3, 0)
	d := &interrupter{text: []byte("CONSUMER.MSG.NEXT")}
	source := s.source(nats.SourceConfig{}, natsgo.SetCustomDialer(d))
	d.during(t, func() { s.Run(remembering{source, m}) }, func() { s.send(2, 0) })
	s.awaitIntact(m)
}

// The consumer fails over to a mirror of the same name, and back.
func TestSourceMovesToAMirror(t *testing.T) {
	level.Long(t, "waits for a mirror")
	t.Parallel()
	port := freeport.Address(freeport.For(t))
	hub := natstest.New(t, natstest.Config{Domain: "hub", Options: fmt.Sprintf("leafnodes {listen: %q}", port)})
	leaf := natstest.New(t, natstest.Config{Domain: "leaf", Options: fmt.Sprintf(`leafnodes {remotes: [{url: "nats://%s:%s@%s", account: shop}]}`, user, password, port)})
	s, m := newShop(t, hub.Address, jetstream.StreamConfig{}), newMemory()
	s.routed = true
	s.catchUp(m, s.source(nats.SourceConfig{}), 5)
	s.send(5, 0)
	mirror, err := natstest.Connect(t, leaf.Address).CreateStream(t.Context(), jetstream.StreamConfig{Name: s.name, Mirror: &jetstream.StreamSource{Name: s.name, Domain: "hub"}})
	s.must(err)
	await.True(t, "the mirror", func() bool {
		info, err := mirror.Info(t.Context())
		return err == nil && info.State.LastSeq == 10
	})
	clear(m.stored) // the inbox has forgotten them
	stop := s.connect(m, s.source(nats.SourceConfig{Domain: "leaf"}))
	s.awaitIntact(m)
	stop()
	s.catchUp(m, s.source(nats.SourceConfig{}), 5)
	s.awaitIntact(m)
}
