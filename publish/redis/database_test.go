package redis_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/receive"
)

// database plays the receiver of numbered entries, with a database that can go back.
type database struct {
	sinktest.Log
	t    *testing.T
	past receive.Past
	gate sync.RWMutex // batches wait while it is locked

	mu sync.Mutex
	tables
	stale                   bool
	first                   map[position.Key]position.Position
	reads, batches, repeats int
	waiting                 []int64
}

// tables is what a backup holds.
type tables struct {
	positions map[position.Key]position.Position
	inbox     map[string]bool
	numbers   []int
	losses    []receive.Loss
}

func newDatabase(t *testing.T) *database {
	return &database{t: t, tables: tables{positions: map[position.Key]position.Position{}, inbox: map[string]bool{}}}
}

func (d *database) with(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *database) backup() (b tables) {
	d.with(func() {
		b = tables{maps.Clone(d.positions), maps.Clone(d.inbox), slices.Clone(d.numbers), slices.Clone(d.losses)}
	})
	return b
}

func (d *database) restore(b tables) { d.with(func() { d.tables = b }) }

// skip does what an operator's skip does at a time.
func (d *database) skip(at time.Time) {
	for key, p := range d.positions {
		p.Skip, p.Moved = true, at
		d.positions[key] = p
	}
}

func (*database) Consumer() string                       { return numbered.Consumer }
func (*database) Owner() string                          { return "" }
func (*database) Warn(error)                             {}
func (*database) Instances(context.Context) (int, error) { return 1, nil }
func (d *database) Past() receive.Past                   { return d.past }
func (d *database) Waiting(n int64)                      { d.with(func() { d.waiting = append(d.waiting, n) }) }

func (d *database) First(key position.Key) (position.Position, bool) {
	p, ok := d.first[key]
	return p, ok
}

func (d *database) Has(_ context.Context, delivery *receive.Delivery) (has bool, _ error) {
	d.with(func() { has = d.inbox[delivery.ID] })
	return has, nil
}

func (d *database) HasEach(ctx context.Context, all []receive.Delivery) ([]bool, error) {
	return sinktest.AskEach(ctx, d, all)
}

func (d *database) Lost(_ context.Context, loss receive.Loss) error {
	d.with(func() {
		if !slices.ContainsFunc(d.losses, func(l receive.Loss) bool { return l.ID == loss.ID }) {
			d.losses = append(d.losses, loss)
		}
	})
	return nil
}

func (d *database) Read(context.Context) (position.Snapshot, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reads++
	all := maps.Clone(d.positions)
	for key, p := range all {
		p.Stale = p.Stale || d.stale
		all[key] = p
	}
	return position.Snapshot{Positions: all}, nil
}

func (d *database) Store(ctx context.Context, batch []receive.Delivery) error {
	return d.Advance(ctx, batch, nil)
}

func (d *database) Move(_ context.Context, moves ...position.Move) error { return d.commit(nil, moves) }

func (d *database) Advance(_ context.Context, batch []receive.Delivery, moves []position.Move) error {
	d.gate.RLock()
	defer d.gate.RUnlock()
	return d.commit(batch, moves)
}

func (d *database) commit(batch []receive.Delivery, moves []position.Move) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, m := range moves {
		if err := m.Apply(d.positions); err != nil {
			return err
		}
	}
	d.batches++
	for _, delivery := range batch {
		if d.inbox[delivery.ID] {
			d.repeats++
			continue
		}
		n, _ := strconv.Atoi(string(delivery.Body))
		d.inbox[delivery.ID] = true
		d.numbers = append(d.numbers, n)
	}
	return nil
}

// run starts an instance, and waits until it has connected. The instance must not fail.
func (d *database) run(source receive.Source) (stop func()) {
	d.t.Helper()
	d.with(func() { d.waiting = nil })
	ctx, cancel := context.WithCancel(position.WithKeeper(d.t.Context(), d))
	var running sync.WaitGroup
	running.Go(func() {
		err := source.Receive(ctx, d)
		if ctx.Err() == nil {
			d.t.Errorf("Receive: %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	d.t.Cleanup(stop)
	d.await("a connection", func() bool { return len(d.waiting) > 0 })
	return stop
}

func (d *database) await(what string, done func() bool) {
	d.t.Helper()
	await.True(d.t, what, func() (ok bool) {
		d.with(func() { ok = done() })
		return ok || d.t.Failed()
	})
}

func (d *database) awaitNumber(n int) {
	d.t.Helper()
	d.await(fmt.Sprint("entry ", n), func() bool { return slices.Contains(d.numbers, n) })
}

// drain runs an instance until it has stored and acknowledged the entry n.
func (d *database) drain(b *broker, n int) {
	d.t.Helper()
	stop := d.run(b.source(d.t, "", orders))
	defer stop()
	d.awaitNumber(n)
	b.awaitAcks(d.t)
}

// expect checks the stored numbers in their order, given as "1-5 8-9", and a part of each loss's "number: reason".
func (d *database) expect(numbers string, losses ...string) {
	d.t.Helper()
	got := d.backup()
	var runs []string
	for rest := got.numbers; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[0]+n {
			n++
		}
		runs = append(runs, fmt.Sprint(rest[0], "-", rest[n-1]))
		rest = rest[n:]
	}
	if stored := strings.Join(runs, " "); stored != numbers {
		d.t.Errorf("stored %.300s, want %s", stored, numbers)
	}
	matches := func(l receive.Loss, want string) bool {
		return strings.Contains(fmt.Sprint(l.Messages, ": ", l.Reason), want)
	}
	if !slices.EqualFunc(got.losses, losses, matches) {
		d.t.Errorf("got the losses %+v, want %q", got.losses, losses)
	}
}

// onBoth runs a test on Redis 7 and 8, which count differently. The test is [level.Long].
func onBoth(t *testing.T, test func(*testing.T, *broker, *database)) {
	level.Long(t, "starts two versions of Redis")
	t.Parallel()
	for name, binary := range map[string]func(testing.TB) string{"installed": installed, "recent": recent} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, launch(t, binary(t), "", "--appendfsync", "no"), newDatabase(t))
		})
	}
}

// steal reads and acknowledges n entries under the instances' own name, as a clone does.
func (b *broker) steal(t *testing.T, n int) {
	t.Helper()
	b.must(t, "xreadgroup", "group", numbered.Consumer, "outbox", "count", n, "noack", "streams", orders, ">")
}

// atomically runs commands so that no instance can read between them.
func (b *broker) atomically(t *testing.T, commands ...string) {
	t.Helper()
	c := b.client()
	defer c.Close()
	pipe := c.TxPipeline()
	for _, command := range commands {
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		pipe.Do(t.Context(), args...)
	}
	if _, err := pipe.Exec(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// restrict leaves the sources only the required permissions.
func (b *broker) restrict(t *testing.T) {
	t.Helper()
	b.must(t, "acl", "setuser", "default", "-xinfo|stream", "-xinfo|consumers", "-xgroup|setid")
}
