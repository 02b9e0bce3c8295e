package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/publish/subscription"
)

// Subscribers is the number of subscribers in [RunSubscribers].
const Subscribers = 3

// subscribersDemo is one run with subscribers. The embedded demo is the first subscriber's, and also does the producer's work.
type subscribersDemo struct {
	*demo
	subscribers []*subscriber
}

// A subscriber is a consumer with its own database, and its own pool at the producer.
type subscriber struct {
	*demo
	name     string
	applied  atomic.Int64
	caughtUp int    // the changes that it lacked at its last start
	stop     func() // returns when it has stopped
}

// RunSubscribers is like [Run] without a broker or a file: the consumers read the producer's outbox. One runs
// throughout, one is stopped and catches up, and one joins late. The first server is the producer's, and the
// next are the subscribers'. Those without a server use embedded databases. RunSubscribers ignores cfg.DSN and cfg.Broker.
func RunSubscribers(ctx context.Context, cfg Config, servers []string) (r SubscribersReport, err error) {
	s := &subscribersDemo{demo: &demo{Config: cfg, started: time.Now(), publish: "subscribers:"}}
	s.folder, err = os.MkdirTemp("", "outbox-demo-")
	if err != nil {
		return r, err
	}
	defer func() {
		for _, v := range s.subscribers {
			err = errors.Join(err, v.dropTables(context.WithoutCancel(ctx)))
			v.close()
		}
		err = errors.Join(err, s.removeFolder())
	}()
	plan, killed := s.plan(), 0
	err = s.prepare(ctx, servers, plan)
	if err == nil {
		killed, err = s.play(ctx, plan)
	}
	switch {
	case ctx.Err() != nil:
		return r, errStopped // hide errors caused by the stop
	case err != nil:
		return r, err
	}
	s.say("everything has stopped: reading it back")
	return s.report(ctx, killed)
}

// prepare opens the databases, creates the tables and enables subscribers.
func (s *subscribersDemo) prepare(ctx context.Context, servers []string, plan []planned) error {
	dsn := func(i int, name string) string {
		if i < len(servers) {
			return servers[i]
		}
		return s.Embedded(filepath.Join(s.folder, name+".db"))
	}
	s.DSN, s.Broker, s.dsn, s.prefix = "", nil, dsn(0, "shop"), "outbox"
	if len(servers) > 0 {
		s.DSN, s.prefix = s.dsn, "demo_"+strings.ToLower(rand.Text()[:8])
	}
	for i, name := range [Subscribers]string{"billing", "warehouse", "analytics"} {
		d := *s.demo
		d.suffix = fmt.Sprint(i + 1)
		if err := d.bind(dsn(i+1, name)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		s.subscribers = append(s.subscribers, &subscriber{demo: &d, name: name, stop: func() {}})
		if err := d.migrate(ctx, d.far); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	s.demo = s.subscribers[0].demo
	if err := s.migrate(ctx, s.shop); err != nil {
		return err
	}
	if err := s.shop.EnableSubscribers(ctx, outbox.DefaultMaxLag); err != nil {
		return err
	}
	return s.fill(ctx, plan)
}

// play runs the writers, the relays and the subscribers to completion, and returns the number of relays killed.
func (s *subscribersDemo) play(ctx context.Context, plan []planned) (killed int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	relays := relays{demo: s.demo}
	defer relays.kill()
	var writing sync.WaitGroup
	if err := s.story(ctx, cancel, &relays, &writing, plan); err != nil {
		cancel(err)
	}
	writing.Wait()
	for _, v := range s.subscribers {
		v.stop()
	}
	return relays.killed, context.Cause(ctx)
}

// story has three acts, each with a third of the plan: a relay is killed, a subscriber is away, and two catch up.
func (s *subscribersDemo) story(ctx context.Context, fail context.CancelCauseFunc, relays *relays, writing *sync.WaitGroup, plan []planned) error {
	billing, warehouse, analytics := s.subscribers[0], s.subscribers[1], s.subscribers[2]
	write := func(act int) <-chan struct{} {
		var all sync.WaitGroup
		s.startWriters(ctx, &all, fail, plan[act*len(plan)/3:(act+1)*len(plan)/3])
		written := make(chan struct{})
		writing.Go(func() {
			all.Wait()
			close(written)
		})
		return written
	}

	if err := errors.Join(relays.start(ctx, fail), relays.start(ctx, fail), billing.start(ctx, fail), warehouse.start(ctx, fail)); err != nil {
		return err
	}
	s.say("2 relays and %d writers are at work on %s; billing and warehouse subscribe", s.Writers, s.shop.Dialect().Name())
	written := write(0)
	if err := s.await(ctx, "the warehouse to be at work", func() (bool, int64, error) {
		n := warehouse.applied.Load()
		return n >= int64(len(plan)/12), n, nil
	}); err != nil {
		return err
	}
	victim, err := s.awaitVictim(ctx, relays, 0, written)
	if err != nil {
		return err
	}
	lanes, err := relays.killOne(ctx, victim)
	if err != nil {
		return err
	}
	s.say("%s is killed and leaves %d of %d lanes behind; another one takes its place", victim, lanes, s.shop.Tables().Lanes)
	if err := relays.start(ctx, fail); err != nil {
		return err
	}
	<-written

	warehouse.stop()
	s.say("the warehouse is stopped")
	<-write(1)
	if err := billing.awaitAll(ctx); err != nil {
		return err
	}

	if err := errors.Join(warehouse.start(ctx, fail), analytics.start(ctx, fail)); err != nil {
		return err
	}
	s.say("billing has gone on; the warehouse returns %d changes behind, and analytics joins %d behind", warehouse.caughtUp, analytics.caughtUp)
	<-write(2)
	s.say("the writers are done")
	if err := s.awaitEmpty(ctx, s.shop); err != nil {
		return err
	}
	for _, v := range s.subscribers {
		if err := v.awaitAll(ctx); err != nil && !errors.Is(err, errStalled) { // the check names what is missing
			return err
		}
	}
	return relays.stop()
}

// start starts a new instance; fail is called if it fails.
func (v *subscriber) start(ctx context.Context, fail context.CancelCauseFunc) (err error) {
	if v.caughtUp, err = v.behind(ctx); err != nil {
		return err
	}
	source, err := subscription.NewSource(v.shop, subscription.SourceConfig{Topics: []string{orderChanged.Topic}})
	if err != nil {
		return err
	}
	c, err := v.consumer(v.name, source, &v.applied)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.Run(ctx); err != nil && ctx.Err() == nil {
			fail(fmt.Errorf("%s: %w", v.name, err))
		}
	})
	v.stop = func() {
		cancel()
		running.Wait()
	}
	return nil
}

// behind returns how many more changes the producer has committed than v has applied.
func (v *subscriber) behind(ctx context.Context) (int, error) {
	var committed, applied int
	if _, err := sqlstore.QueryRow(ctx, v.shop.DB(), []any{&committed}, "SELECT count(*) FROM "+v.prefix+"_journal"); err != nil {
		return 0, err
	}
	_, err := sqlstore.QueryRow(ctx, v.far.DB(), []any{&applied}, "SELECT count(*) FROM "+v.effects())
	return committed - applied, err
}

// awaitAll waits until v has applied all changes so far, and has nothing left to do.
func (v *subscriber) awaitAll(ctx context.Context) error {
	if err := v.await(ctx, v.name+" to apply every change", func() (bool, int64, error) {
		n, err := v.behind(ctx)
		return n <= 0, int64(n), err
	}); err != nil {
		return err
	}
	return v.awaitEmpty(ctx, v.far)
}
