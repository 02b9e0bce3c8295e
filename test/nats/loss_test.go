package nats_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// trim lets a stream's limit drop all but the newest messages. Unlike a purge, that does not move its durables.
func trim(ctx context.Context, js jetstream.JetStream, name string, keep int64) error {
	stream, err := js.Stream(ctx, name)
	if err != nil {
		return err
	}
	c := stream.CachedInfo().Config
	for _, c.MaxMsgs = range []int64{keep, -1} {
		if _, err := js.UpdateStream(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// checkOnDisk fails unless a kill would keep the durable's position.
func checkOnDisk(ctx context.Context, b *natstest.Server, js jetstream.JetStream, stream, durable string) error {
	c, err := js.Consumer(ctx, stream, durable)
	if err != nil {
		return err
	}
	// The state begins with two bytes and the ack floor.
	state, err := os.ReadFile(filepath.Join(b.StreamFolder(stream), "obs", durable, "o.dat"))
	floor := c.CachedInfo().AckFloor
	if want := binary.AppendUvarint(binary.AppendUvarint(nil, floor.Consumer), floor.Stream); len(state) < 2 || !strings.HasPrefix(string(state[2:]), string(want)) {
		return errors.Join(err, errors.New("the durable's position is not on disk"))
	}
	return nil
}

// cutBack is a power failure after which a stream has only its first messages, and the durable keeps its position.
func cutBack(ctx context.Context, b *natstest.Server, js jetstream.JetStream, stream, durable string, keep int) error {
	folder := b.StreamFolder(stream)
	err := await.Poll(ctx, func(ctx context.Context) error { return checkOnDisk(ctx, b, js, stream, durable) })
	if err != nil {
		return err
	}
	if err := b.Kill(ctx); err != nil {
		return err
	}
	file := filepath.Join(folder, "msgs", "1.blk")
	block, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var size int64
	for range keep { // a record begins with its length, whose top bit is a flag
		size += int64(binary.LittleEndian.Uint32(block[size:]) &^ (1 << 31))
	}
	if err := errors.Join(os.Truncate(file, size), os.RemoveAll(filepath.Join(folder, "msgs", "index.db")), b.Start(ctx)); err != nil {
		return err
	}
	return await.Poll(ctx, func(ctx context.Context) error { // js is reconnecting
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := js.Consumer(ctx, stream, durable)
		return err
	})
}

// junk sends n messages that the sink must never get.
func (s *shop) junk(subject string, n int) {
	for range n {
		s.eventually("junk to be accepted", func(ctx context.Context) error {
			_, err := s.js.Publish(ctx, s.name+"."+subject, []byte("junk"))
			return err
		})
	}
}

func (s *shop) trim(keep int64) { s.must(trim(s.t.Context(), s.js, s.name, keep)) }

func (s *shop) stream() jetstream.Stream {
	stream, err := s.js.Stream(s.t.Context(), s.name)
	s.must(err)
	return stream
}

// filtered returns a source for the subjects of send.
func (s *shop) filtered(options ...natsgo.Option) *nats.Source {
	return s.source(nats.SourceConfig{Subjects: []string{s.name + ".a", s.name + ".b"}}, options...)
}

// catchUp runs a source until n new messages are stored, and m knows that nothing waits.
func (s *shop) catchUp(m *memory, source receive.Source, n int) {
	s.t.Helper()
	stop := s.connect(m, source)
	s.send(n, 0)
	s.awaitAll()
	stop()
	s.connect(m, source)()
}

// awaitPull waits until a source has had its first look.
func (s *shop) awaitPull() {
	s.t.Helper()
	s.awaitInfo("a pull", func(i *jetstream.ConsumerInfo) bool { return i.NumWaiting > 0 })
}

func (s *shop) awaitNoPulls() {
	s.t.Helper()
	s.awaitInfo("the pulls to end", func(i *jetstream.ConsumerInfo) bool { return i.NumWaiting == 0 })
}

// hold makes the first Store wait. The first function waits for that, and the second ends it.
func (s *shop) hold() (held, release func()) {
	holding, released := make(chan struct{}), make(chan struct{})
	arrive := sync.OnceFunc(func() { close(holding) })
	s.Before = func(ctx context.Context, _ []receive.Delivery) {
		arrive()
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
	return func() { <-holding }, func() { close(released) }
}

// forEachFilter runs a test with a durable for the whole stream, and with one for some subjects.
func forEachFilter(t *testing.T, b *natstest.Server, c jetstream.StreamConfig, test func(s *shop, source *nats.Source, filtered bool)) {
	t.Helper()
	t.Run("whole", func(t *testing.T) {
		s := newShop(t, b.Address, c)
		test(s, s.source(nats.SourceConfig{}), false)
	})
	t.Run("filtered", func(t *testing.T) {
		s := newShop(t, b.Address, c)
		test(s, s.filtered(), true)
	})
}

// forEachSetup is like forEachFilter, with a database that keeps positions and with one that does not.
func forEachSetup(t *testing.T, b *natstest.Server, c jetstream.StreamConfig, test func(s *shop, m *memory, source *nats.Source, filtered bool)) {
	t.Helper()
	for name, database := range databases {
		t.Run(name, func(t *testing.T) {
			forEachFilter(t, b, c, func(s *shop, source *nats.Source, filtered bool) { test(s, database(), source, filtered) })
		})
	}
}

var databases = map[string]func() *memory{"tracked": newMemory, "untracked": newUntracked}

// New messages reuse sequences that the durable has passed. None is skipped.
func TestSourceAfterAPowerFailure(t *testing.T) {
	level.Long(t, "restarts the broker")
	t.Parallel()
	t.Run("current", func(t *testing.T) { testPowerFailure(t, natstest.New(t, natstest.Config{}), true) })
	t.Run("2.10", func(t *testing.T) {
		testPowerFailure(t, natstest.New(t, natstest.Config{Program: server210(t)}), false)
	})
}

// A server that rewinds its durables leaves a consumer without a position no trace of the failure.
func testPowerFailure(t *testing.T, b *natstest.Server, rewinds bool) {
	const passed = "has passed messages"
	wantCut := func(s *shop, m *memory) {
		s.t.Helper()
		if rewinds && m.untracked {
			s.wantNoLoss(m)
			return
		}
		s.wantLoss(m, 0, passed)
	}
	fail := func(s *shop, keep int) { s.must(cutBack(s.t.Context(), b, s.js, s.name, numbered.Consumer, keep)) }
	t.Run("Running", func(t *testing.T) {
		forEachSetup(t, b, jetstream.StreamConfig{}, func(s *shop, m *memory, source *nats.Source, _ bool) {
			s.connect(m, source)
			s.send(30, 0)
			s.awaitAll()
			fail(s, 10)
			var before int
			m.with(func() { before = m.reports })
			s.awaitMemory(m, "a new connection", func() bool { return m.reports > before })
			for _, n := range []int{1, 4, 20} {
				s.send(n, 0)
				s.awaitAll()
			}
			if m.untracked && s.pullTimedOut.Load() { // without a position, a new connection finds the loss again
				same := func(a, b receive.Loss) bool {
					return strings.Contains(a.Reason, passed) && strings.Contains(b.Reason, passed)
				}
				m.with(func() { m.losses = slices.CompactFunc(m.losses, same) })
			}
			wantCut(s, m)
		})
	})
	t.Run("Refilled", func(t *testing.T) {
		forEachSetup(t, b, jetstream.StreamConfig{}, func(s *shop, m *memory, source *nats.Source, filtered bool) {
			s.catchUp(m, source, 30)
			fail(s, 10)
			if s.send(3, 0); filtered {
				s.junk("other", 17)
			}
			s.send(22, 0)
			s.connect(m, source)
			s.awaitAll()
			wantCut(s, m)
		})
	})
	// The stream passes the position between two looks, so the next delivery shows no gap.
	t.Run("RefilledAtOnce", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.filtered(), 12)
		fail(s, 10)
		s.connect(m, s.filtered())
		s.awaitPull()
		s.send(3, 0)
		s.awaitAll()
		wantCut(s, m)
	})
	// The durable delivers again while the receiver is busy with the first passed message.
	t.Run("Overtaken", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.filtered(), 30)
		fail(s, 10)
		held, release := s.hold()
		s.connect(m, s.filtered())
		s.send(1, 0)
		held()
		s.send(24, 0)
		release()
		s.awaitAll()
		wantCut(s, m)
	})
	t.Run("DownForLong", func(t *testing.T) {
		forEachSetup(t, b, jetstream.StreamConfig{}, func(s *shop, m *memory, source *nats.Source, _ bool) {
			s.catchUp(m, source, 30)
			fail(s, 10)
			s.send(5, 0)
			m.past.Recent = time.Now()
			s.connect(m, source)
			s.awaitAll()
			wantCut(s, m)
		})
	})
	// A message arrives for each subject, between the source's questions about the two.
	t.Run("BetweenFilters", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.filtered(), 29)
		fail(s, 10)
		d := &interrupter{text: []byte(`"next_by_subj":"` + s.name + `.b"`)}
		s.junk("other", 1)
		d.during(t, func() { s.Run(remembering{s.filtered(natsgo.SetCustomDialer(d)), m}) }, func() { s.send(2, 0) }) // to a, then to b
		s.awaitAll()
		wantCut(s, m)
	})
	t.Run("WorkQueue", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy}), newMemory()
		s.send(1, 0)
		s.junk("other", 1) // keeps the block
		s.catchUp(m, s.filtered(), 28)
		fail(s, 10)
		s.connect(m, s.filtered())
		s.send(25, 0)
		s.awaitAll()
		wantCut(s, m)
	})
}

func TestDurableVanishesBeforeCatchingUp(t *testing.T) {
	t.Parallel()
	s, m := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{}), newMemory()
	m.past.Joined = true
	s.send(3, 0)
	s.connect(m, s.filtered())
	s.awaitAll()
	s.wantLoss(m, 0, "before the consumer had caught up")
}

func TestSourceAfterABackupWithoutPositions(t *testing.T) {
	t.Parallel()
	s, m := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{}), newUntracked()
	s.catchUp(m, s.filtered(), 5)
	m.untracked = false
	s.send(receive.Batch+20, 0)
	future := &shop{Sink: &numbered.Sink{TB: t}, t: t, servers: s.servers, js: s.js, name: s.name, sent: s.sent}
	var first []receive.Delivery
	for n := range 5 {
		first = append(first, receive.Delivery{Body: numbered.Body(n+1, 0)})
	}
	s.must(future.Store(t.Context(), first))
	stop := future.start(future.filtered())
	future.awaitAll()
	stop()

	m.refusal = errors.New("the loss is not recorded")
	stop = s.start(remembering{s.filtered(), m})
	s.AwaitError(m.refusal.Error())
	if stop(); s.Seen().Stored > 5 {
		t.Error("the source went on without recording the loss")
	}
	m.refusal = nil
	s.connect(m, s.filtered())
	s.awaitAll()
	s.wantLoss(m, 0, "the database was restored")
}

// A durable that another program has used goes on where it is.
func TestSourceAdoptsADurable(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.InterestPolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			s := newShop(t, b.Address, jetstream.StreamConfig{Retention: retention})
			_, err := s.js.CreateConsumer(t.Context(), s.name, jetstream.ConsumerConfig{Durable: "slow", FilterSubject: s.name + ".a"})
			s.must(err)
			c := s.durable(jetstream.ConsumerConfig{})
			s.junk("a", 5)
			s.junk("b", 1)
			for _, taken := range s.take(c, 6) {
				s.must(taken.DoubleAck(t.Context()))
			}
			m := newMemory()
			s.catchUp(m, s.source(nats.SourceConfig{}), 3)
			s.wantNoLoss(m)
		})
	}
}

// Streams that remove acknowledged messages lose nothing that way.
func TestSourceInventsNoLoss(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	for _, retention := range []jetstream.RetentionPolicy{jetstream.InterestPolicy, jetstream.WorkQueuePolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			forEachSetup(t, b, jetstream.StreamConfig{Retention: retention}, func(s *shop, m *memory, source *nats.Source, filtered bool) {
				c := jetstream.ConsumerConfig{} // without a pin, so that the instances take turns
				if filtered {
					c.FilterSubjects = []string{s.name + ".a", s.name + ".b"}
				}
				s.durable(c)
				s.catchUp(m, source, 5)
				if filtered {
					s.junk("other", 1)
					if retention == jetstream.WorkQueuePolicy {
						s.must(s.stream().DeleteMsg(s.t.Context(), 6)) // as its own consumer would
					}
				}
				s.send(5, 0)
				for range 3 {
					s.connect(m, source)
				}
				for range 10 {
					s.send(10, 0)
					s.awaitAll()
				}
				s.wantNoLoss(m)
			})
		})
	}
}

func TestSourceReportsTrims(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{Users: blindUser})
	const dropped = "has dropped messages"
	count := map[bool]int64{false: 20} // by filtered
	t.Run("Stopped", func(t *testing.T) {
		forEachSetup(t, b, jetstream.StreamConfig{}, func(s *shop, m *memory, source *nats.Source, filtered bool) {
			s.catchUp(m, source, 3)
			s.junk("a", 20)
			s.send(2, 0)
			s.trim(2)
			m.refusal = errors.New("the loss is not recorded")
			stop := s.start(remembering{source, m})
			s.AwaitError(m.refusal.Error())
			stop()
			m.refusal = nil
			s.catchUp(m, source, 3)
			s.wantLoss(m, count[filtered], dropped)
		})
	})
	t.Run("Expired", func(t *testing.T) {
		forEachSetup(t, b, jetstream.StreamConfig{}, func(s *shop, m *memory, source *nats.Source, filtered bool) {
			s.catchUp(m, source, 3)
			s.junk("a", 20)
			c := s.stream().CachedInfo().Config
			c.MaxAge, c.Duplicates = 100*time.Millisecond, 0
			_, err := s.js.UpdateStream(s.t.Context(), c)
			s.must(err)
			s.awaitInfo("an empty stream", func(*jetstream.ConsumerInfo) bool { return s.stream().CachedInfo().State.Msgs == 0 })
			s.connect(m, source)
			c.MaxAge = 0
			_, err = s.js.UpdateStream(s.t.Context(), c)
			s.must(err)
			s.send(1, 0)
			s.awaitAll()
			s.wantLoss(m, count[filtered], dropped)
		})
	})
	for name, drop := range map[string]func(*shop){
		"Busy":   func(s *shop) { s.trim(2) },
		"Purged": func(s *shop) { s.must(s.stream().Purge(s.t.Context(), jetstream.WithPurgeKeep(2))) },
	} {
		t.Run(name, func(t *testing.T) {
			forEachSetup(t, b, jetstream.StreamConfig{}, func(s *shop, m *memory, source *nats.Source, filtered bool) {
				c := jetstream.ConsumerConfig{MaxRequestBatch: 1, AckWait: time.Hour}
				if filtered {
					c.FilterSubjects = []string{s.name + ".a", s.name + ".b"}
				}
				s.durable(c)
				held, release := s.hold()
				s.send(2, 0)
				s.connect(m, source)
				held()
				s.awaitInfo("the second batch", func(i *jetstream.ConsumerInfo) bool { return i.NumAckPending == 2 })
				s.junk("a", 20)
				s.send(2, 0)
				drop(s)
				time.Sleep(time.Second) // longer than a source trusts its last look
				release()
				s.awaitAll()
				s.wantLoss(m, count[filtered], dropped)
			})
		})
	}
	t.Run("IdleSubject", func(t *testing.T) {
		whilePresent(t, b, jetstream.StreamConfig{}, func(s *shop, m *memory) bool {
			began := time.Now()
			s.catchUp(m, s.filtered(), 3)
			stop := s.connect(m, s.filtered())
			s.awaitPull()
			s.junk("other", 20)
			s.trim(2)
			s.send(1, 0)
			s.awaitAll()
			s.junk("other", 20)
			s.trim(2)
			stopping := time.Now()
			stop()
			stalled := time.Since(began) >= longestAbsence || time.Since(stopping) >= 2*time.Second // a stop gives up then
			s.junk("other", 1)
			s.catchUp(m, s.filtered(), 1)
			return stalled
		})
	})
	t.Run("YoungerThanMaxAge", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{MaxAge: time.Hour}), newUntracked()
		s.catchUp(m, s.filtered(), 3)
		s.junk("other", 20)
		s.send(1, 0)
		s.trim(1) // as if the others were an hour old
		s.catchUp(m, s.filtered(), 1)
		s.wantNoLoss(m)
	})
	t.Run("Denied", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		var log cmdtest.Buffer
		source := s.source(nats.SourceConfig{Subjects: []string{s.name + ".*"}, Logger: slog.New(slog.NewTextHandler(&log, nil))}, asBlind)
		s.catchUp(m, source, 3)
		s.junk("a", 20)
		s.send(1, 0)
		s.trim(1)
		if s.catchUp(m, source, 1); !strings.Contains(log.String(), "STREAM.INFO."+s.name) {
			t.Errorf("the log does not name the permission: %s", log.String())
		}
		s.wantLoss(m, 0, "STREAM.INFO."+s.name)
	})
	t.Run("DeniedAndEmpty", func(t *testing.T) {
		s, m := newShop(t, b.Address, jetstream.StreamConfig{}), newMemory()
		s.catchUp(m, s.filtered(asBlind), 3)
		s.junk("a", 20)
		s.must(s.stream().Purge(t.Context()))
		s.connect(m, s.filtered(asBlind))
		s.awaitPull()
		s.send(1, 0)
		s.awaitAll()
		s.wantLoss(m, 0, dropped)
	})
}

func TestSourceRestoresItsDurable(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.WorkQueuePolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			forEachSetup(t, b, jetstream.StreamConfig{Retention: retention}, func(s *shop, m *memory, source *nats.Source, filtered bool) {
				if filtered {
					s.junk("other", 1)
				}
				s.catchUp(m, source, 5)
				s.must(s.js.DeleteConsumer(s.t.Context(), s.name, numbered.Consumer))
				s.send(5, 0)
				clear(m.stored) // the inbox has forgotten them
				s.Before = func(_ context.Context, batch []receive.Delivery) {
					if string(batch[0].Body) == "1" {
						s.t.Error("an old message came again")
					}
				}
				s.catchUp(m, source, 1)
				if m.untracked {
					s.wantLoss(m, 0, "has vanished")
				} else {
					s.awaitIntact(m)
				}
			})
		})
	}
	t.Run("Interest", func(t *testing.T) {
		forEachFilter(t, b, jetstream.StreamConfig{Retention: jetstream.InterestPolicy}, func(s *shop, source *nats.Source, _ bool) {
			m := newMemory()
			s.catchUp(m, source, 5)
			s.must(s.js.DeleteConsumer(s.t.Context(), s.name, numbered.Consumer))
			s.junk("a", 5)
			s.catchUp(m, source, 1)
			s.wantLoss(m, 0, "has vanished")
		})
	})
}

// A copy of the database shares the durable. The consumer that loses messages to the other says so, and reads them too.
func TestSourceSharesItsDurable(t *testing.T) {
	level.Long(t, "waits for the source's periodic checks")
	t.Parallel()
	for name, database := range databases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{})
			ours, theirs := database(), database()
			s.catchUp(ours, s.filtered(), 5)
			theirs.tables = ours.clone()
			s.connect(theirs, s.filtered())
			s.connect(ours, s.filtered())
			var losses []receive.Loss
			await.True(t, "a loss", func() bool {
				s.send(1, 0)
				ours.with(func() { losses = append(losses, ours.losses...) })
				theirs.with(func() { losses = append(losses, theirs.losses...) })
				return len(losses) > 0
			})
			if !strings.Contains(losses[0].Reason, "another consumer") {
				t.Errorf("the loss does not name the other consumer: %s", losses[0].Reason)
			}
			s.awaitMemory(ours, "every message", func() bool { return len(ours.bodies) == s.sent })
		})
	}
}

func TestSourceWarnsOfAPause(t *testing.T) {
	t.Parallel()
	s, m := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{}), newMemory()
	until := time.Now().Add(time.Hour)
	s.durable(jetstream.ConsumerConfig{PauseUntil: &until})
	s.connect(m, s.source(nats.SourceConfig{}))
	s.awaitMemory(m, "a warning", func() bool { return strings.Contains(fmt.Sprint(m.warning), "nats consumer resume") })
}
