package redis_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/receive"
)

func TestTrimmedEntriesAreCounted(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.run(b.source(t, "", orders))()
		b.add(t, orders, 1, 100, 0)
		b.take(t, 10)
		// All ten are overdue at once.
		b.must(t, "xclaim", orders, numbered.Consumer, "outbox", 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, "idle", 60_000, "justid")
		b.must(t, "xtrim", orders, "maxlen", 20)
		d.drain(b, 100)
		d.expect("81-100", "10: entries", "70: entries")
	})
}

// The consumer was behind, and the trim has made it look as if it had caught up.
func TestLossBeginsAtThePosition(t *testing.T) {
	for name, harm := range map[string][]any{"trim": {"xtrim", orders, "maxlen", 0}, "delete": {"del", orders}} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, b *broker, d *database) {
				stored := time.Now().Add(-2 * time.Hour).Truncate(time.Millisecond)
				b.must(t, "xadd", orders, stored.UnixMilli(), "data", numbered.Body(1, 0))
				d.drain(b, 1)
				b.must(t, "xadd", orders, stored.Add(time.Hour).UnixMilli(), "data", numbered.Body(2, 0))
				b.must(t, harm...)
				b.must(t, "xadd", orders, "*", "data", numbered.Body(3, 0))
				d.past.CaughtUp, d.past.JoinedAt = time.Now(), time.Now()
				d.drain(b, 3)
				if got := d.backup().losses; len(got) != 1 || !got[0].Since.Equal(stored) || !got[0].OneTopic || got[0].Lasting {
					t.Errorf("got the losses %+v, want one of the topic since %v", got, stored)
				}
			})
		})
	}
}

func TestTrimIsCountedWithAStalePosition(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.stale = true
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.add(t, orders, 6, 30, 0)
		b.steal(t, 5)
		b.must(t, "xtrim", orders, "maxlen", 5)
		d.drain(b, 30)
		d.expect("1-5 26-30", "15: entries")
	})
}

func TestTrimBeforeTheFirstEntryIsCounted(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.run(b.source(t, "", orders))()
		b.add(t, orders, 1, 30, 0)
		b.must(t, "xtrim", orders, "maxlen", 5)
		d.drain(b, 30)
		d.expect("26-30", "25: entries")
		if groups := b.must(t, "xinfo", "groups", orders); !strings.Contains(groups, "entries-read 30 lag 0") {
			t.Errorf("got %s, want no lag", groups)
		}
	})
}

func TestTrimDuringAReadIsCounted(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		d.run(b.source(t, "", orders))
		b.atomically(t, "xadd orders 6 data 6", "xadd orders 7 data 7", "xadd orders maxlen 1 8 data 8")
		d.awaitNumber(8)
		d.expect("1-5 8-8", "2: entries")
	})
}

// Redis does not count for a group that begins in the middle.
func TestTrimIsReportedWithoutACount(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 30, 0)
		b.must(t, "xgroup", "create", orders, numbered.Consumer, "5-0")
		b.must(t, "xtrim", orders, "maxlen", 5)
		d.drain(b, 30)
		d.expect("26-30", "perhaps beyond")
	})
}

func TestTrimLimitsTheRepair(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		backup := d.backup()
		b.add(t, orders, 6, 20, 0)
		d.drain(b, 20)
		d.restore(backup)
		b.must(t, "xtrim", orders, "maxlen", 5)
		d.drain(b, 20)
		d.expect("1-5 16-20", "10: entries")
	})
}

func TestTrimLimitsTheRepairWithLeastPermissions(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.restrict(t)
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		backup := d.backup()
		b.add(t, orders, 6, 20, 0)
		d.drain(b, 20)
		d.restore(backup)
		b.must(t, "xtrim", orders, "maxlen", 5)
		d.drain(b, 20)
		d.expect("1-5 16-20", "perhaps beyond")
	})
}

func TestDeletionLimitsTheRepair(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		backup := d.backup()
		b.add(t, orders, 6, 20, 0)
		d.drain(b, 20)
		d.restore(backup)
		b.must(t, "xdel", orders, 10)
		d.drain(b, 20)
		d.expect("1-9 11-20", "read them again")
	})
}

// A replica of Redis 7.0 does not count what the group reads.
func TestWrongCountOfRedisIsNoLoss(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.must(t, "xgroup", "setid", orders, numbered.Consumer, 5, "entriesread", 1)
		b.add(t, orders, 6, 8, 0)
		b.must(t, "xtrim", orders, "maxlen", 3)
		d.drain(b, 8)
		d.expect("1-8")
	})
}

func TestLostAcknowledgementIsNoLoss(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.must(t, "xclaim", orders, numbered.Consumer, "outbox", 0, 4, 5, "idle", 60_000, "force")
		b.add(t, orders, 6, 8, 0)
		b.must(t, "xtrim", orders, "maxlen", 3)
		d.drain(b, 8)
		d.expect("1-8")
	})
}

func TestTrimOfStoredEntriesIsNoLoss(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		for range 3 {
			d.run(b.source(t, "", orders))
		}
		random := level.Rand(t)
		n := 0
		for range 150 {
			more := 1 + random.IntN(80)
			b.add(t, orders, n+1, n+more, 0)
			n += more
			stored := len(d.backup().numbers)
			if random.IntN(3) == 0 {
				b.must(t, "xdel", orders, stored)
			} else {
				b.must(t, "xtrim", orders, "minid", stored+1)
			}
		}
		d.awaitNumber(n)
		d.expect(fmt.Sprint("1-", n))
	})
}

func TestReplacedStreamIsReported(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		backup := d.backup()
		b.must(t, "del", orders)
		d.run(b.source(t, "", orders))()
		d.first = d.backup().positions
		b.atomically(t, "xadd orders 1 data 6", "xadd orders 5 data 7", "xadd orders 9 data 8")
		d.drain(b, 8)
		d.expect("1-8", "was replaced")
		d.restore(backup)
		d.drain(b, 8)
		d.expect("1-8", "was replaced")
	})
}

// There is no position, and these ids are no times.
func TestVanishedGroupSkipsNoNumberedEntry(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.past.Resume = time.Now()
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		d.expect("1-5", "from the oldest entry")
	})
}

func TestStreamVanishesBeforeCatchingUp(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.past.Joined = true
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		d.expect("1-5", "before the consumer had caught up")
	})
}

func TestBackupWithoutAPositionIsReported(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.past.Recent = time.Now()
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		clear(d.positions)
		d.run(b.source(t, "", orders))()
		d.expect("1-5")
		clear(d.positions)
		b.add(t, orders, 6, 6, 0)
		b.add(t, orders, 900, 901, 0)
		b.steal(t, 1)
		b.take(t, 1)
		d.drain(b, 901)
		d.expect("1-5 900-901", "has passed entries")
	})
}

// The inbox lacks each of these entries. It may have forgotten the first two.
func TestOnlyARecentEntryMustBeStored(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.past.Recent = time.Now()
		b.must(t, "xgroup", "create", orders, numbered.Consumer, 0, "mkstream")
		for _, id := range []int64{1, d.past.Recent.UnixMilli() - 1, d.past.Recent.UnixMilli() + 1} {
			d.expect("")
			b.must(t, "xadd", orders, id, "data", 1)
			b.steal(t, 1)
			clear(d.positions)
			d.run(b.source(t, "", orders))()
		}
		d.expect("", "has passed entries")
	})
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
