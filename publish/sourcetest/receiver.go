package sourcetest

import (
	"slices"
	"time"
)

// These scenarios run the source under a real receiver.
var receiverChecks = []check{
	{
		name:    "Receiver/RestoreWhileBusy",
		promise: "when a busy receiver's database goes back, all messages return in order, or a notice names a span that has them",
		run:     func(t *trial) { receiverIsRestored(t, 2) },
	},
	{
		name:    "Receiver/RestoreWhileIdle",
		promise: "the same holds if no message follows",
		run:     func(t *trial) { receiverIsRestored(t, 0) },
	},
	{
		name:    "Receiver/NoFalseAlarm",
		promise: "receivers that join and stop on a sound database store all messages in order, and no notice",
		run:     receiversAreHealthy,
	},
}

// receiverIsRestored publishes traffic messages of each key just before the restore, and again just after it.
func receiverIsRestored(t *trial, traffic int) {
	d := t.database()
	stop := d.startReceiver()
	d.produce(1)
	d.awaitAll("before the backup")
	restore, err := t.target.Backup(t.Ctx, d.outbox)
	t.Must(err, "back up the database")
	d.produce(2)
	d.awaitAll("after the backup")
	t.watch()

	d.produce(traffic)
	t.Must(restore(t.Ctx), "restore the database")
	d.produce(traffic)
	t.await("a repair, or a notice of the loss", func() bool { return d.hasAll() || len(d.notices()) > 0 })
	if len(d.notices()) > 0 && !d.hasPositions() {
		d.sendAgain(d.notices()[0].Since)
		d.awaitAll("of the span that the notice names")
		return
	}
	d.produce(1)
	d.awaitAll("after the repair")
	stop()
	d.checkSound()
}

// sendAgain stands in for a catch-up, since these messages have no producer's log.
func (d *database) sendAgain(since time.Time) {
	if since.IsZero() {
		d.t.Fatalf("a notice lacks the time span")
	}
	first, _ := slices.BinarySearchFunc(d.sentAt, since, time.Time.Compare)
	again := slices.Clone(d.published[first:])
	for i := range again {
		again[i].Replay++
	}
	d.t.publish(again...)
}

func receiversAreHealthy(t *trial) {
	d := t.database()
	stopFirst := d.startReceiver()
	d.produce(2)
	stopSecond := d.startReceiver()
	d.produce(2)
	d.awaitAll("with two receivers")
	stopFirst()
	d.produce(2)
	d.awaitAll("after a receiver stopped")
	t.watch()
	stopSecond()
	d.checkSound()
}
