package redis_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
)

func TestDatabaseGoesBackUnderInstances(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.restrict(t)
		d.run(b.source(t, "", orders))
		d.run(b.source(t, "", orders))
		b.add(t, orders, 1, 20, 0)
		d.awaitNumber(20)
		backup := d.backup()
		b.add(t, orders, 21, 1500, 0)
		d.awaitNumber(1500)
		d.restore(backup)
		b.add(t, orders, 1501, 1600, 0)
		d.awaitNumber(1600)
		d.expect("1-1600")
	})
}

func TestWaitingIncludesPendingEntries(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.add(t, orders, 6, 20, 0)
		b.take(t, 15)
		d.gate.Lock()
		defer d.gate.Unlock()
		d.run(b.source(t, "", orders))
		d.with(func() {
			if d.waiting[0] != 15 {
				t.Errorf("Waiting got %d, want 15", d.waiting[0])
			}
		})
	})
}

func TestWaitingIncludesTheRepair(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		backup := d.backup()
		b.add(t, orders, 6, 20, 0)
		d.drain(b, 20)
		d.restore(backup)
		d.gate.Lock()
		d.run(b.source(t, "", orders))
		d.with(func() {
			if d.waiting[0] != 15 {
				t.Errorf("Waiting got %d, want 15", d.waiting[0])
			}
		})
		d.gate.Unlock()
		d.Logged(t, "reads again", true)
		d.awaitNumber(20)
		d.expect("1-20")
	})
}

func TestInstancesRarelyReadThePosition(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		for range 3 {
			d.run(b.source(t, "", orders))
		}
		for n := 1; n <= 200; n++ {
			b.add(t, orders, n, n, 0)
			d.awaitNumber(n)
		}
		d.expect("1-200")
		d.Logged(t, "reads again", false)
		d.Logged(t, "goes back", false)
		d.with(func() {
			forLooks := 2 * len(d.waiting)
			if d.reads-forLooks > d.batches/4 {
				t.Errorf("%d batches took %d reads", d.batches, d.reads)
			}
		})
	})
}

func TestHoleInThePendingListIsReadAgain(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.add(t, orders, 6, 20, 0)
		b.take(t, 15)
		b.must(t, "xack", orders, numbered.Consumer, 10, 11)
		d.drain(b, 20)
		d.expect("1-20")
	})
}

func TestCloneIsReportedAndTakesNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.run(b.source(t, "", orders))
		n := 0
		await.True(t, "a loss", func() bool {
			n += 2
			b.atomically(t, fmt.Sprint("xadd orders * data ", n-1), "xreadgroup group billing outbox noack streams orders >", fmt.Sprint("xadd orders * data ", n))
			d.awaitNumber(n)
			return len(d.backup().losses) > 0
		})
		d.with(func() { d.losses = d.losses[:1] }) // each hour has its own
		d.expect(fmt.Sprint("1-", n), "another consumer")
	})
}

func TestRewindDeliversAgain(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 1200, 0)
		b.must(t, "xgroup", "create", orders, numbered.Consumer, 1100)
		b.must(t, "xtrim", orders, "maxlen", 1190)
		d.run(b.source(t, "", orders))
		d.awaitNumber(1200)
		b.awaitAcks(t)
		b.must(t, "xgroup", "setid", orders, numbered.Consumer, 0)
		d.await("the repeats", func() bool { return d.repeats >= 100 })
		d.expect("1101-1200 11-1100")
		d.Logged(t, "goes back", true)
	})
}

func TestSkipKeepsOnlyPendingEntries(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.add(t, orders, 6, 20, 0)
		b.take(t, 2)
		b.must(t, "xgroup", "setid", orders, numbered.Consumer, 15)
		d.skip(time.Now())
		d.drain(b, 20)
		d.expect("1-7 16-20")
		d.Logged(t, "takes over", true)
	})
}

func TestStalePositionFollowsTheGroup(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.add(t, orders, 6, 20, 0)
		b.steal(t, 3)
		b.take(t, 2)
		b.steal(t, 5)
		b.must(t, "xtrim", orders, "maxlen", 13)
		for key, p := range d.positions {
			p.Stale = true
			d.positions[key] = p
		}
		d.drain(b, 20)
		d.expect("1-5 9-10 16-20")
	})
}

func TestRedisGoesBackAndUsesIDsAgain(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.must(t, "copy", orders, "replica")
		b.add(t, orders, 6, 10, 0)
		d.drain(b, 10)
		b.must(t, "rename", "replica", orders)
		d.run(b.source(t, "", orders))()
		backup := d.backup()
		b.atomically(t, "xadd orders 6 data 11", "xadd orders 20 data 12")
		d.drain(b, 12)
		d.restore(backup)
		d.drain(b, 12)
		d.expect("1-12", "newest entries")
	})
}

func TestVanishedGroupGoesOnAtThePosition(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.add(t, orders, 6, 8, 0)
		b.must(t, "xtrim", orders, "maxlen", 3)
		b.must(t, "xgroup", "destroy", orders, numbered.Consumer)
		d.past.Joined = true
		d.drain(b, 8)
		d.expect("1-8")
	})
}

func TestTwoServersHaveTheirOwnPositions(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		other := newBroker(t)
		other.add(t, orders, 101, 105, 0)
		d.drain(other, 105)
		b.add(t, orders, 6, 8, 0)
		b.steal(t, 2)
		d.drain(b, 8)
		d.expect("1-5 101-105 6-8")
	})
}

// A server that is out of memory refuses a new label.
func TestPositionSurvivesTheLabel(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		backup := d.backup()
		b.add(t, orders, 6, 20, 0)
		d.drain(b, 20)
		d.restore(backup)
		b.must(t, "xgroup", "destroy", orders, "~outbox-stream-id")
		b.must(t, "config", "set", "maxmemory", 1)
		d.drain(b, 20)
		b.must(t, "config", "set", "maxmemory", 0)
		b.add(t, orders, 21, 21, 0)
		d.drain(b, 21)
		d.expect("1-21")
		if len(d.positions) != 1 {
			t.Errorf("got the positions %v, want one", d.positions)
		}
	})
}

func TestLabelHoldsBackNoTrim(t *testing.T) {
	t.Parallel()
	b := launch(t, recent(t), "")
	b.add(t, orders, 1, 5, 0)
	newDatabase(t).drain(b, 5)
	if got := b.must(t, "xtrim", orders, "maxlen", 0, "acked"); got != "5" {
		t.Errorf("trimmed %s entries, want 5", got)
	}
}

func TestGroupBeyondTheEndSkipsNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		b.must(t, "xgroup", "setid", orders, numbered.Consumer, 8)
		d.run(b.source(t, "", orders))()
		b.add(t, orders, 6, 10, 0)
		d.wantUndecided(b)
		d.drain(b, 10)
		d.expect("1-10")
	})
}

func TestTrimAfterARewindLosesOnlyNewEntries(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 20, 0)
		d.drain(b, 20)
		rewindAndTrim := func(oldest, last int) {
			b.must(t, "xgroup", "setid", orders, numbered.Consumer, 0)
			d.gate.Lock()
			stop := d.run(b.source(t, "", orders))
			rewound := d.backup()
			d.gate.Unlock()
			stop()
			d.restore(rewound)
			b.must(t, "xgroup", "setid", orders, numbered.Consumer, 0)
			b.take(t, 3)
			b.add(t, orders, last-9, last, 0)
			b.must(t, "xtrim", orders, "minid", oldest)
			d.drain(b, last)
		}
		rewindAndTrim(11, 30)
		d.expect("1-30")
		rewindAndTrim(35, 40)
		d.expect("1-30 35-40", "4: entries")
	})
}

func TestFailoversAreNoStrangerToAnIdleInstance(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.run(b.source(t, "", orders))
		for n := 1; n <= 3; n++ {
			backup := d.backup()
			d.with(func() { // another instance stores the entry
				b.atomically(t, fmt.Sprint("xadd orders ", n, " data ", n), "xreadgroup group billing outbox noack streams orders >")
				for key, p := range d.positions {
					p.Offset, p.Note = fmt.Sprint(n, "-0"), fmt.Sprint("count=", n)
					d.positions[key] = p
				}
				d.waiting = nil
			})
			d.await("two looks", func() bool { return len(d.waiting) >= 2 })
			d.restore(backup)
			d.awaitNumber(n)
		}
		d.expect("1-3")
	})
}
