package redis_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/numbered"
)

var anHourAgo = time.Now().Add(-time.Hour)

// timeOf returns the time in the id of an entry from addTimed.
func timeOf(n int) time.Time { return anHourAgo.Add(time.Duration(n) * time.Second) }

// addTimed is like add, with ids that are times.
func (b *broker) addTimed(t *testing.T, first, last int) {
	t.Helper()
	for n := first; n <= last; n++ {
		b.must(t, "xadd", orders, timeOf(n).UnixMilli(), "data", n)
	}
}

func TestRestoredSkipCoversOnlyOlderEntries(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.addTimed(t, 1, 5)
		d.drain(b, 5)
		b.addTimed(t, 6, 15)
		d.skip(timeOf(8))
		b.steal(t, 7)
		d.drain(b, 15)
		d.expect("1-5 9-15")
	})
}

func TestRestoredSkipOfNumberedEntriesIsReported(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		d.skip(anHourAgo)
		b.add(t, orders, 6, 15, 0)
		b.steal(t, 7)
		d.drain(b, 15)
		d.expect("1-5 13-15", "has passed entries")
	})
}

func TestBackupFromBeforeTheFirstPositionIsReported(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.past.Recent = time.Now()
		backup := d.backup()
		b.add(t, orders, 1, 5, 0)
		d.drain(b, 5)
		d.first = d.backup().positions
		b.add(t, orders, 6, 10, 0)
		d.drain(b, 10)
		d.restore(backup)
		d.drain(b, 10)
		d.expect("6-10", "has passed entries")
	})
}

func TestStalePositionGoesBack(t *testing.T) {
	goBack := func(t *testing.T, b *broker, d *database, add func(first, last int)) {
		d.stale = true
		d.past.Recent = anHourAgo
		d.run(b.source(t, "", orders))
		add(1, 5)
		d.awaitNumber(5)
		backup := d.backup()
		add(6, 10)
		d.awaitNumber(10)
		b.awaitAcks(t)
		d.restore(backup)
		add(11, 15)
		d.awaitNumber(15)
	}
	t.Parallel()
	t.Run("timed", func(t *testing.T) {
		onBoth(t, func(t *testing.T, b *broker, d *database) {
			goBack(t, b, d, func(first, last int) { b.addTimed(t, first, last) })
			d.expect("1-15")
		})
	})
	t.Run("numbered", func(t *testing.T) {
		onBoth(t, func(t *testing.T, b *broker, d *database) {
			goBack(t, b, d, func(first, last int) { b.add(t, orders, first, last, 0) })
			d.expect("1-5 11-15", "has passed entries")
		})
	})
}

func TestBackupFromBeforeTheFirstRunIsReported(t *testing.T) {
	onBoth(t, func(t *testing.T, b *broker, d *database) {
		d.past.Identity = "ours"
		d.past.Recent = time.Now()
		backup := d.backup()
		b.addTimed(t, 1, 3)
		b.must(t, "xgroup", "create", orders, numbered.Consumer, "$")
		b.addTimed(t, 4, 5)
		d.drain(b, 5)
		d.expect("4-5")
		d.restore(backup)
		d.past.Recent = time.Now()
		b.addTimed(t, 6, 10)
		d.drain(b, 10)
		d.expect("6-10", "has passed entries")
	})
}
