package subscription_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	_ "github.com/outbox-suite/outbox/internal/testing/goclock"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/sqlite"
)

// These tests have real receivers.

// receiveFrom runs a receiver on the consumer's outbox until stop is called. It returns once that has connected or failed.
func (p producer) receiveFrom(source receive.Source) (_ *receive.Receiver, stop func()) {
	r, err := receive.New(p.Outbox, receive.Config{Name: "billing", Logger: slog.New(slog.DiscardHandler)})
	check(p.t, err)
	ctx, cancel := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(ctx, source); err != nil {
			p.t.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(stop)
	await.True(p.t, "the receiver to connect", func() bool { return r.Ready(ctx) == nil || r.State().Failure != "" })
	return r, stop
}

func (p producer) source() receive.Source {
	source, err := subscription.NewSource(p.Outbox, subscription.SourceConfig{Topics: []string{"orders"}})
	check(p.t, err)
	return source
}

func (p producer) awaitStored(n int64) {
	p.t.Helper()
	await.True(p.t, fmt.Sprint(n, " stored messages"), func() bool {
		s, err := p.Stats(p.t.Context())
		return err == nil && s.Ready == n
	})
}

func (p producer) status() statusreport.Consumer {
	p.t.Helper()
	status, err := statusreport.ReadConsumer(p.t.Context(), p.Outbox)
	check(p.t, err)
	return status
}

func TestLateSettleIsOnItsWay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		began, p, c := time.Now(), enabled(t), newProducer(t)
		p.publish("k", "1", "2", "3")
		p.exec(`CREATE TABLE open AS SELECT * FROM outbox_done WHERE pos = 2; DELETE FROM outbox_done WHERE pos = 2; UPDATE outbox_lane SET owner = 'settling'`)
		_, stop := c.receiveFrom(p.source())
		c.awaitStored(2)
		<-time.After(time.Minute)
		stop()
		p.exec(`INSERT INTO outbox_done SELECT * FROM open; UPDATE outbox_lane SET owner = ''`)
		got, err := receive.Verify(t.Context(), receive.Producer{Outbox: p.Outbox, Topics: []string{"orders"}}, c.Outbox, receive.VerifyOptions{Since: began})
		if err != nil || got.Published != 3 || got.Missing > 0 {
			t.Errorf("got %v (%v), want none missing", got, err)
		}
	})
}

// outrun is a keeper whose first move finds that another instance has made it.
type outrun struct {
	position.Keeper
	once sync.Once
}

func (k *outrun) Move(ctx context.Context, moves ...position.Move) (err error) {
	k.once.Do(func() { err = position.ErrElsewhere })
	return cmp.Or(err, k.Keeper.Move(ctx, moves...))
}

func TestStandbyTakesOverAtAGap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, first := enabled(t), &subscriber{Keeper: lasting{new(position.Memory)}}
		p.publish("k", "1", "2", "3")
		p.exec(`CREATE TABLE open AS SELECT * FROM outbox_done WHERE pos = 2; DELETE FROM outbox_done WHERE pos = 2; UPDATE outbox_lane SET owner = 'settling'`)
		p.restart(first)
		p.exec(`INSERT INTO outbox_done SELECT * FROM open; UPDATE outbox_lane SET owner = ''`)
		standby := &subscriber{Keeper: &outrun{Keeper: first.Keeper}}
		stop := p.run(standby)
		<-time.After(5 * time.Second) // of virtual time
		if stop(); !slices.Contains(standby.bodies, "2") {
			t.Errorf("the standby has %q, want the late message", standby.bodies)
		}
	})
}

func TestCopiesDoNotShareAPosition(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		north, c, file := enabled(t), newProducer(t), filepath.Join(t.TempDir(), "south.db")
		north.exec("VACUUM INTO '" + file + "'")
		db, err := sqlite.Open(file)
		check(t, err)
		t.Cleanup(func() { _ = db.Close() })
		box, err := outbox.New(db, sqlite.New(), outbox.Config{})
		check(t, err)
		south := producer{box, t}
		north.publish("n", "1", "2")
		south.publish("s", "1")

		c.receiveFrom(north.source())
		c.awaitStored(2)
		c.receiveFrom(south.source())
		await.True(t, "the refusal to show", func() bool { return strings.Contains(c.status().Stall, "--new-identity") })
		check(t, south.NewIdentity(t.Context()))
		c.awaitStored(3)

		check(t, north.NewIdentity(t.Context())) // under a running source
		<-time.After(2 * time.Minute)
		if r, _ := c.receiveFrom(north.source()); r.State().Failure != "" || c.status().Stall != "" || len(c.status().Losses) > 0 {
			t.Errorf("a further instance fails with %q, and the status is %+v", r.State().Failure, c.status())
		}
	})
}

// A queue is a source that brings one message of a topic.
type queue string

func (queue) String() string { return "a queue" }

func (q queue) Receive(ctx context.Context, sink receive.Sink) error {
	id := uuid.NewString()
	attributes := []cloudevents.Attribute{{Name: "specversion", Value: "1.0"}, {Name: "id", Value: id}, {Name: "source", Value: "/other"}, {Name: "type", Value: "t"}}
	if err := sink.Store(ctx, []receive.Delivery{{Attributes: attributes, Topic: string(q), ID: id}}); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

func TestOnlyASwitchIsALoss(t *testing.T) {
	for name, c := range map[string]struct {
		topic  queue
		before func(c producer)
		losses int
	}{
		"a switch":                        {topic: "orders", losses: 1},
		"a second source of other topics": {topic: "payments"},
		"a second source of the same topic": {topic: "orders", before: func(c producer) {
			_, stop := c.receiveFrom(queue("orders"))
			<-time.After(20 * time.Second)
			stop()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p, consumer := enabled(t), newProducer(t)
				p.publish("k", "1")
				_, stop := consumer.receiveFrom(p.source())
				consumer.awaitStored(1)
				if c.before != nil {
					c.before(consumer)
				}
				stop()
				<-time.After(time.Second)
				for range 2 {
					_, stop := consumer.receiveFrom(c.topic)
					<-time.After(20 * time.Second)
					stop()
				}
				if losses := consumer.status().Losses; len(losses) != c.losses {
					t.Errorf("got the losses %+v, want %d", losses, c.losses)
				}
			})
		})
	}
}

func TestSecondSourceMayBeDownForAnHour(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, c := enabled(t), newProducer(t)
		_, stop := c.receiveFrom(p.source())
		c.receiveFrom(queue("orders"))
		<-time.After(time.Second) // too short for the subscription to notice
		stop()
		<-time.After(time.Minute)
		if losses := c.status().Losses; len(losses) > 0 {
			t.Fatalf("got the losses %+v", losses)
		}
		c.exec(`UPDATE outbox_receiver SET seen_at = seen_at - 3600000000 WHERE report LIKE '%subscription%'`)
		await.True(t, "a loss", func() bool { return len(c.status().Losses) == 1 })
	})
}

func TestClosedPositionOpensWithoutABroker(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, c, ctx := enabled(t), newProducer(t), t.Context()
		c.receiveFrom(p.source())
		table := position.TableOf(engine.Of(c.Outbox), c.DB())
		list, err := table.List(ctx)
		check(t, err)
		check(t, table.Close(ctx, []position.Key{list[0].Key}))
		closedAfter := func(relays control.Brokers) bool {
			check(t, control.Confirm(ctx, engine.Of(p.Outbox), p.DB(), "relay", control.Follower{Brokers: relays}))
			<-time.After(20 * time.Second)
			snapshot, err := table.Look(ctx)
			check(t, err)
			return snapshot.Handover(list[0].Key).IsClosed()
		}
		if with, without := closedAfter(control.Brokers{"nats"}), closedAfter(control.Brokers{control.Subscribers}); !with || without {
			t.Errorf("closed with a broker: %t, and without one: %t", with, without)
		}
	})
}

func TestPositionFromBeforeTheUpgradeIsNoLoss(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, c := enabled(t), newProducer(t)
		_, stop := c.receiveFrom(p.source())
		stop()
		c.exec(`UPDATE outbox_control SET value = json_remove(value, '$.reader') WHERE kind = 'position'`)
		<-time.After(time.Second)
		c.receiveFrom(queue("orders"))
		<-time.After(20 * time.Second)
		if losses := c.status().Losses; len(losses) > 0 {
			t.Errorf("got the losses %+v", losses)
		}
	})
}

func TestSilentSubscriberShowsAfterAnHour(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := enabled(t)
		_, stop := newProducer(t).receiveFrom(p.source())
		stop()
		shows := func(want string) {
			t.Helper()
			all, err := statusreport.ReadSubscribers(t.Context(), p.Outbox)
			if got := (statusreport.Condition{Subscribers: all}).State(); got != want || err != nil {
				t.Errorf("the state is %s (%v), want %s", got, err, want)
			}
		}
		p.publish("k", "1")
		<-time.After(59 * time.Minute)
		shows(statusreport.OK)
		<-time.After(2 * time.Minute)
		shows(statusreport.Warning)
	})
}
