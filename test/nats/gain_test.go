package nats_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// A grower is a consumer whose subjects change. A list of subjects is a text such as "a b.*", and a message is known by its sequence.
type grower struct {
	*shop
	m       *memory
	options []natsgo.Option
	since   time.Time
}

func (g *grower) subjects(list string) (subjects []string) {
	for subject := range strings.FieldsSeq(list) {
		subjects = append(subjects, g.name+"."+subject)
	}
	return subjects
}

// publish sends one message to each subject.
func (g *grower) publish(list string) {
	for _, subject := range g.subjects(list) {
		_, err := g.js.Publish(g.t.Context(), subject, numbered.Body(1, 0))
		g.must(err)
	}
}

func (g *grower) release(list string) receive.Source {
	return g.source(nats.SourceConfig{Stream: g.name, Subjects: g.subjects(list)}, g.options...).StartingAt(g.since)
}

// filter edits the durable, as an operator would.
func (g *grower) filter(list string) {
	c, err := g.js.Consumer(g.t.Context(), g.name, numbered.Consumer)
	g.must(err)
	config := c.CachedInfo().Config
	config.FilterSubject, config.FilterSubjects = "", g.subjects(list)
	_, err = g.js.UpdateConsumer(g.t.Context(), g.name, config)
	g.must(err)
}

// want waits until the consumer has stored as many messages, and compares them.
func (g *grower) want(want ...int) {
	g.t.Helper()
	var got []int
	g.awaitMemory(g.m, fmt.Sprint("the messages ", want), func() bool {
		got = nil
		for _, id := range g.m.ids {
			seq, _ := strconv.Atoi(strings.Split(id, "/")[1])
			got = append(got, seq)
		}
		return len(got) >= len(want) || !slices.Equal(got, want[:len(got)])
	})
	if !slices.Equal(got, want) {
		g.t.Fatalf("the consumer has stored the sequences %v, want %v", got, want)
	}
}

// run runs a release until it has the messages, and nothing waits.
func (g *grower) run(list string, want ...int) {
	g.t.Helper()
	stop := g.connect(g.m, g.release(list))
	g.want(want...)
	g.awaitPull()
	g.awaitInfo("all acknowledgements", func(i *jetstream.ConsumerInfo) bool { return i.NumAckPending == 0 && i.NumPending == 0 })
	stop()
	g.want(want...)
}

// forget empties the inbox, so that a repeated message shows.
func (g *grower) forget() { g.m.with(func() { clear(g.m.stored) }) }

func isAside(key position.Key, _ position.Position) bool { return key.Partition == position.Aside }

// asOlderRelease runs f, and leaves the database as a release without ledgers would have.
func (g *grower) asOlderRelease(f func()) {
	var before tables
	g.m.with(func() { before = g.m.clone() })
	f()
	g.m.edit(func(p *position.Position) { p.Note, _, _ = strings.Cut(p.Note, " filter=") })
	g.m.with(func() {
		maps.DeleteFunc(g.m.positions, isAside)
		for key, p := range before.positions {
			if isAside(key, p) {
				g.m.positions[key] = p
			}
		}
	})
}

func (g *grower) deleteDurable() {
	g.must(g.js.DeleteConsumer(g.t.Context(), g.name, numbered.Consumer))
}

// skipTo skips the messages before a sequence, as the manual says.
func (g *grower) skipTo(seq uint64, list string) {
	g.deleteDurable()
	g.durable(jetstream.ConsumerConfig{FilterSubjects: g.subjects(list), DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: seq})
	g.m.skip()
}

// growers returns a function that runs a test on a new stream. The test must end with this many losses.
func growers(t *testing.T) func(name string, losses int, test func(*grower)) {
	t.Helper()
	b := natstest.New(t, natstest.Config{Users: blindUser})
	return func(name string, losses int, test func(*grower)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := &grower{shop: newShop(t, b.Address, jetstream.StreamConfig{}), m: newMemory()}
			test(g)
			if losses == 0 {
				g.wantNoLoss(g.m)
			} else {
				g.wantLoss(g.m, 0, "gains a subject")
			}
		})
	}
}

func TestAddedSubject(t *testing.T) {
	t.Parallel()
	run := growers(t)
	for name, c := range map[string]struct {
		before, after string
		options       []natsgo.Option
	}{
		"Named":    {before: "x.a", after: "x.a x.b"},
		"Blind":    {before: "x.a", after: "x.a x.b", options: []natsgo.Option{asBlind}},
		"Wildcard": {before: "x.a", after: "x.*"},
		"All":      {before: "x.a"},
	} {
		run(name, 0, func(g *grower) {
			g.options = c.options
			g.publish("x.b x.a x.b x.a x.b")
			g.run(c.before, 2, 4)
			g.forget()
			g.publish("x.b x.a x.b")
			g.filter(c.after)
			g.run(c.after, 2, 4, 1, 3, 5, 6, 7, 8)
		})
	}
}

func TestSubjectsChange(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	run := growers(t)
	run("WhileRunning", 0, func(g *grower) {
		g.durable(jetstream.ConsumerConfig{FilterSubjects: g.subjects("a")})
		g.connect(g.m, g.release(""))
		g.publish("b a b")
		g.want(2)
		g.filter("a b")
		g.publish("b a")
		g.want(2, 1, 3, 4, 5)
	})
	run("WhileIdle", 0, func(g *grower) {
		g.durable(jetstream.ConsumerConfig{FilterSubjects: g.subjects("a")})
		g.connect(g.m, g.release(""))
		g.publish("a b b")
		g.want(1)
		g.filter("a b")
		g.want(1, 2, 3)
	})
	run("RollingDeploy", 0, func(g *grower) {
		g.connect(g.m, g.release("a"))
		g.publish("b a b")
		g.want(2)
		g.Run(remembering{g.release("a b"), g.m})
		g.AwaitError("nats consumer edit")
		g.filter("a b")
		g.publish("a b")
		g.want(2, 1, 3, 4, 5)
	})
	run("RemovedAndAdded", 0, func(g *grower) {
		g.publish("x.a x.b")
		g.run("x.*", 1, 2)
		g.filter("x.a")
		g.publish("x.b x.a")
		g.run("x.a", 1, 2, 4)
		g.forget()
		g.filter("x.a x.b")
		g.run("x.a x.b", 1, 2, 4, 3)
	})
	run("RemovedAndAddedWhileRunning", 0, func(g *grower) {
		g.connect(g.m, g.release(""))
		g.publish("a b")
		g.want(1, 2)
		g.filter("a")
		g.publish("b a")
		g.want(1, 2, 4)
		g.forget()
		g.filter("")
		g.publish("b")
		g.want(1, 2, 4, 3, 5)
	})
	for name, later := range map[string]string{"BetweenTwoLooks": "", "BetweenTwoBatches": "a"} {
		run(name, 0, func(g *grower) {
			g.connect(g.m, g.release(""))
			g.awaitPull()
			g.filter("a")
			g.publish("b b")
			g.awaitNextPull()
			g.filter("")
			g.publish(later)
			g.want([]int{1, 2, 3}[:2+len(later)]...)
		})
	}
	for name, create := range map[string]func(*grower){
		"DurableDeleted":   func(*grower) {},
		"DurableRecreated": func(g *grower) { g.durable(jetstream.ConsumerConfig{FilterSubjects: g.subjects("a b")}) },
	} {
		run(name, 0, func(g *grower) {
			g.publish("b a b a")
			g.run("a", 2, 4)
			g.forget()
			g.deleteDurable()
			create(g)
			g.publish("a")
			g.run("a b", 2, 4, 1, 3, 5)
		})
	}
	run("AfterTheStart", 0, func(g *grower) {
		g.publish("b a")
		g.since = g.stream().CachedInfo().State.LastTime.Add(time.Nanosecond)
		g.publish("b a")
		g.run("a", 4)
		g.since = time.Time{} // the database has it
		g.deleteDurable()
		g.run("a b", 4, 3)
	})
	run("AfterASkip", 0, func(g *grower) {
		g.publish("b a")
		g.run("a", 2)
		g.publish("b a b a")
		g.skipTo(5, "a")
		g.run("a", 2, 6)
		g.deleteDurable()
		g.run("a b", 2, 6, 5)
	})
	run("AfterARestore", 0, func(g *grower) {
		g.publish("b a")
		g.run("a", 2)
		restore := g.m.backUp()
		g.filter("a b")
		g.publish("b a")
		g.run("a b", 2, 1, 3, 4)
		restore()
		g.run("a b", 2, 1, 3, 4)
	})
	run("Interrupted", 0, func(g *grower) {
		const n = 2*receive.Batch + 1
		g.publish(strings.Repeat("b ", n) + "a")
		want := []int{n + 1}
		g.run("a", want...)
		g.filter("a b")
		batches := 0
		g.Before = func(ctx context.Context, _ []receive.Delivery) {
			if batches++; batches == 2 {
				<-ctx.Done()
			}
		}
		for seq := range n {
			want = append(want, seq+1)
		}
		stop := g.connect(g.m, g.release("a b"))
		g.want(want[:1+receive.Batch]...)
		g.m.with(func() {
			if g.m.waiting == 0 {
				g.t.Error("the source says that no message waits")
			}
		})
		stop()
		g.Before = nil
		g.forget()
		g.run("a b", want...)
	})
	run("StreamGainsASubject", 0, func(g *grower) {
		g.connect(g.m, g.release(""))
		config := g.stream().CachedInfo().Config
		config.Subjects = append(config.Subjects, "added")
		_, err := g.js.UpdateStream(g.t.Context(), config)
		g.must(err)
		_, err = g.js.Publish(g.t.Context(), "added", numbered.Body(1, 0))
		g.must(err)
		g.want(1)
	})
}

// awaitNextPull waits until the durable has looked at the stream's messages.
func (g *grower) awaitNextPull() {
	pulls, err := g.js.Conn().SubscribeSync("$JS.API.CONSUMER.MSG.NEXT." + g.name + "." + numbered.Consumer)
	g.must(err)
	for range 2 {
		_, err = pulls.NextMsgWithContext(g.t.Context())
		g.must(err)
	}
	g.must(pulls.Unsubscribe())
}

func TestSubjectsOfAnOlderRelease(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	run := growers(t)
	// deploy follows the error's advice.
	deploy := func(g *grower, list string) {
		stop := g.start(remembering{g.release(list), g.m})
		g.AwaitError("nats consumer edit")
		stop()
		g.filter(list)
	}
	run("Upgrade", 0, func(g *grower) {
		g.publish("b a")
		g.asOlderRelease(func() { g.run("a", 2) })
		g.forget()
		g.m.past.Joined = false
		deploy(g, "a b")
		g.run("a b", 2, 1)
	})
	run("EditedBeforeTheUpgrade", 1, func(g *grower) {
		g.publish("b a")
		g.asOlderRelease(func() { g.run("a", 2) })
		g.m.past.Joined = false
		g.filter("a b")
		g.run("a b", 2)
	})
	run("UnnamedAndEditedBeforeTheUpgrade", 1, func(g *grower) {
		g.durable(jetstream.ConsumerConfig{FilterSubjects: g.subjects("a")})
		g.publish("b a")
		g.asOlderRelease(func() { g.run("", 2) })
		g.filter("a b")
		g.run("", 2)
	})
	run("NarrowedBeforeTheUpgrade", 0, func(g *grower) {
		g.publish("b a")
		g.asOlderRelease(func() { g.run("a b", 1, 2) })
		g.m.past.Joined = false
		g.filter("a")
		g.run("a", 1, 2)
	})
	run("Skipped", 0, func(g *grower) {
		g.publish("b a")
		g.asOlderRelease(func() {
			g.run("a", 2)
			g.publish("b a b a")
			g.skipTo(5, "a")
			g.run("a", 2, 6)
		})
		deploy(g, "a b")
		g.run("a b", 2, 6, 5)
	})
	run("RestoredDurable", 1, func(g *grower) {
		g.publish("b a")
		g.asOlderRelease(func() {
			g.run("a", 2)
			g.deleteDurable()
			g.publish("b a")
			g.run("a", 2, 4)
		})
		deploy(g, "a b")
		g.run("a b", 2, 4, 3)
	})
	for name, edit := range map[string]func(*grower, string){"Rollback": deploy, "RollbackAndEdit": (*grower).filter} {
		run(name, 0, func(g *grower) {
			g.publish("b a")
			g.run("a b", 1, 2)
			g.filter("a")
			g.publish("b a")
			g.asOlderRelease(func() { g.run("a", 1, 2, 4) })
			edit(g, "a b")
			g.run("a b", 1, 2, 4, 3)
		})
	}
	run("LongRollback", 0, func(g *grower) {
		g.publish("b a")
		g.run("a", 2)
		g.publish("b a")
		g.asOlderRelease(func() {
			g.deleteDurable()
			g.run("a", 2, 4)
		})
		g.forget()
		g.filter("a b")
		g.run("a b", 2, 4, 1, 3)
	})
}
