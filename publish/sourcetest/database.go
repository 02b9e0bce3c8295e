package sourcetest

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A database is a real outbox with real receivers. No relay runs, so every stored message stays ready.
type database struct {
	t         *trial
	outbox    *outbox.Outbox
	published []relay.Message
	sentAt    []time.Time // of each published message
}

// database returns a new database, or skips the scenario.
func (t *trial) database() *database {
	if t.target.Outbox == nil || t.target.Backup == nil {
		t.Skip("the target offers no database for a receiver (Target.Outbox, Target.Backup)")
	}
	dir, err := os.MkdirTemp("", "sourcetest")
	t.Must(err, "make a folder")
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	o, err := t.target.Outbox(t.Ctx, dir)
	t.Must(err, "make an outbox")
	t.CloseLater(o.DB())
	_, err = o.Migrate(t.Ctx)
	t.Must(err, "migrate the outbox")
	return &database{t: t, outbox: o}
}

// startReceiver starts a receiver, and waits until it has connected. A receiver that stops checks its commits once more.
func (d *database) startReceiver() (stop func()) {
	t := d.t
	source, err := t.target.New(t.Ctx, t.topic)
	t.Must(err, "make a source")
	r, err := receive.New(d.outbox, receive.Config{Name: t.consumer(), WaitForDatabase: true, Logger: slog.New(slog.DiscardHandler)})
	t.Must(err, "make a receiver")
	ctx, cancel := context.WithCancel(t.Ctx)
	var running sync.WaitGroup
	running.Go(func() {
		defer t.Recover()
		t.Must(r.Run(ctx, source), "run a receiver")
	})
	stop = sync.OnceFunc(func() {
		if t.Result().Got != "" {
			t.Errorf("the state of a receiver: %+v", r.State())
		}
		cancel()
		t.Returns("Run, whose context had ended,", running.Wait)
	})
	t.Cleanup(stop)
	t.await("a receiver to connect", func() bool { return r.State().Joined })
	return stop
}

// produce publishes n more messages of each key.
func (d *database) produce(n int) {
	ms := d.t.messages(n*keys, keys)
	d.published = append(d.published, ms...)
	d.sentAt = append(d.sentAt, slices.Repeat([]time.Time{time.Now()}, len(ms))...)
	d.t.publish(ms...)
}

func (d *database) stats() outbox.Stats {
	stats, err := d.outbox.Stats(d.t.Ctx)
	d.t.Must(err, "count the stored messages")
	return stats
}

// hasAll reports whether as many messages are stored as were published.
func (d *database) hasAll() bool {
	stored := int(d.stats().Ready)
	d.t.setProgress(stored)
	return stored == len(d.published)
}

func (d *database) awaitAll(when string) { d.t.await("all events "+when, d.hasAll) }

func (d *database) notices() []statusreport.Loss {
	notices, err := statusreport.ReadLosses(d.t.Ctx, d.outbox)
	d.t.Must(err, "read the notices")
	return notices
}

func (d *database) hasPositions() bool {
	table := position.TableOf(engine.Of(d.outbox), d.outbox.DB())
	if table == nil {
		return false
	}
	positions, err := table.List(d.t.Ctx)
	d.t.Must(err, "read the positions")
	return len(positions) > 0
}

// checkSound checks that every message is stored once and in the order of its key, and that no loss is reported.
func (d *database) checkSound() {
	for _, notice := range d.notices() {
		d.t.Errorf("a loss was reported, but there was none: %s", notice.Reason)
	}
	last := make(map[string]int64)
	for i := range d.published {
		m := &d.published[i]
		found, err := d.outbox.Find(d.t.Ctx, m.ID)
		d.t.Must(err, "find a message")
		if len(found) != 1 {
			d.t.Fatalf("a message of key %q is stored %d times", m.Key, len(found))
		}
		if found[0].Seq <= last[m.Key] {
			d.t.Errorf("the messages of key %q are stored out of order", m.Key)
		}
		last[m.Key] = found[0].Seq
	}
}
