package redis_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// receiveAll runs a receiver until it has stored n entries and has caught up, and returns the consumer's losses.
func (b *broker) receiveAll(t *testing.T, box *outbox.Outbox, n int64) []statusreport.Loss {
	t.Helper()
	r, err := receive.New(box, receive.Config{Name: numbered.Consumer, Plain: true, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { err = r.Run(ctx, b.source(t, "", orders)) })
	await.True(t, "all entries", func() bool { return r.State().Stored == n && r.State().Waiting == 0 })
	stop()
	if running.Wait(); err != nil {
		t.Fatal(err)
	}
	c, err := statusreport.ReadConsumer(t.Context(), box)
	if err != nil {
		t.Fatal(err)
	}
	return c.Losses
}

func TestTrimmedEntriesAreCounted(t *testing.T) {
	t.Parallel()
	b, box := newBroker(t), outboxtest.New(t, outbox.Config{})
	b.add(t, orders, 1, 10, 0)
	b.must(t, "xgroup", "create", orders, numbered.Consumer, 0)
	b.must(t, "xreadgroup", "group", numbered.Consumer, "outbox", "streams", orders, ">") // as an instance that dies
	// All ten are overdue at once.
	b.must(t, "xclaim", orders, numbered.Consumer, "outbox", 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, "idle", 60_000, "justid")
	b.add(t, orders, 11, 100, 0)
	b.must(t, "xtrim", orders, "maxlen", 20)
	if got := b.receiveAll(t, box, 20); len(got) != 2 || got[0].Messages != 70 || got[1].Messages != 10 {
		t.Errorf("got %+v, want 70 unread entries and 10 pending ones", got)
	}
}

func TestTrimBeforeTheFirstEntryIsCounted(t *testing.T) {
	t.Parallel()
	b, box := newBroker(t), outboxtest.New(t, outbox.Config{})
	await.True(t, "the group's count", func() bool {
		b.receiveAll(t, box, 0)
		return strings.Contains(b.must(t, "xinfo", "groups", orders), "entries-read 0")
	})
	b.add(t, orders, 1, 30, 0)
	b.must(t, "xtrim", orders, "maxlen", 5)
	if got := b.receiveAll(t, box, 5); len(got) != 1 || got[0].Messages != 25 {
		t.Errorf("got %+v, want 25 entries", got)
	}
}

// These ids are no times, so the source cannot tell where the group was.
func TestVanishedGroupSkipsNoNumberedEntry(t *testing.T) {
	t.Parallel()
	b, box := newBroker(t), outboxtest.New(t, outbox.Config{})
	b.add(t, orders, 1, 5, 0)
	b.receiveAll(t, box, 5)
	b.add(t, orders, 6, 8, 0)
	b.must(t, "xgroup", "destroy", orders, numbered.Consumer)
	if got := b.receiveAll(t, box, 3); len(got) != 1 || !strings.Contains(got[0].Reason, "from the oldest entry") {
		t.Errorf("got %+v, want the vanished group", got)
	}
	b.must(t, "xgroup", "destroy", orders, numbered.Consumer)
	b.add(t, orders, 9, 9, 0)
	if got := b.receiveAll(t, box, 1); len(got) != 2 {
		t.Errorf("got %+v, want another loss when the group vanishes again", got)
	}
}

func TestStreamVanishesBeforeCatchingUp(t *testing.T) {
	t.Parallel()
	b, box := newBroker(t), outboxtest.New(t, outbox.Config{})
	b.receiveAll(t, box, 0)
	if _, err := box.DB().ExecContext(t.Context(), "UPDATE outbox_receiver SET report = json_remove(report, '$.caught_up')"); err != nil {
		t.Fatal(err)
	}
	b.must(t, "del", orders)
	b.add(t, orders, 1, 2, 0)
	if got := b.receiveAll(t, box, 2); len(got) != 1 || !strings.Contains(got[0].Reason, "before the consumer had caught up") {
		t.Errorf("got %+v, want the vanished group", got)
	}
}

// After a deletion ahead of the group, Redis no longer counts what the group has read.
func TestTrimIsReportedWithoutACount(t *testing.T) {
	t.Parallel()
	b, box := newBroker(t), outboxtest.New(t, outbox.Config{})
	b.add(t, orders, 1, 30, 0)
	b.must(t, "xgroup", "create", orders, numbered.Consumer, "5-0")
	b.must(t, "xtrim", orders, "maxlen", 5)
	if got := b.receiveAll(t, box, 5); len(got) != 1 || !strings.Contains(got[0].Reason, "perhaps beyond") {
		t.Errorf("got %+v, want a possible loss", got)
	}
}

func TestGroupAheadOfTheDatabaseIsReported(t *testing.T) {
	t.Parallel()
	b, box := newBroker(t), outboxtest.New(t, outbox.Config{})
	b.receiveAll(t, box, 0)
	b.must(t, "xadd", orders, fmt.Sprint(time.Now().Add(time.Second).UnixMilli(), "-0"), "data", 1)
	b.receiveAll(t, box, 1)
	if got := b.receiveAll(t, box, 0); len(got) != 0 {
		t.Errorf("got %+v before the restore", got)
	}
	if _, err := box.DB().ExecContext(t.Context(), "DELETE FROM outbox_inbox"); err != nil {
		t.Fatal(err)
	}
	if got := b.receiveAll(t, box, 0); len(got) != 1 || !strings.Contains(got[0].Reason, "XGROUP SETID") {
		t.Errorf("got %+v, want a loss with its remedy", got)
	}
}

// overtaken is a new instance. After its first look at the past, another instance creates the group and catches up.
type overtaken struct {
	receive.Source
	receive.Memory
	t      *testing.T
	b      *broker
	looked atomic.Bool
}

func (o *overtaken) Receive(ctx context.Context, sink receive.Sink) error {
	o.Memory = receive.MemoryOf(sink)
	return o.Source.Receive(ctx, struct {
		receive.Sink
		receive.Memory
	}{sink, o})
}

func (o *overtaken) Past() (past receive.Past) {
	if o.looked.Swap(true) {
		_ = o.b.do(o.t.Context(), "xgroup", "create", orders, numbered.Consumer, 0, "mkstream") // it may exist
		past.CaughtUp, past.Resume = time.Now(), time.Now()
	}
	return past
}

func (o *overtaken) Lost(_ context.Context, loss receive.Loss) error {
	o.t.Errorf("got the loss %+v", loss)
	return nil
}

func TestNewGroupIsNoLoss(t *testing.T) {
	t.Parallel()
	b, sink := newBroker(t), &sinktest.Sink{Name: numbered.Consumer}
	sink.Start(t, &overtaken{Source: b.source(t, "", orders), t: t, b: b}).Connected(t)
}
