package conformance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

var exactlyTheRowsNamed = Scenario{
	Name:    "Settle/ExactlyTheRowsNamed",
	Promise: "a settle changes only the rows it names, not those between them",
	lanes:   1,
	run: func(t *trial) {
		for _, archive := range []bool{true, false} {
			// Settle every second row, so that each has neighbours that must stay. Also include one row that
			// does not exist.
			for i := range 20 {
				t.enqueue(fmt.Sprint("key-", i), 1)
			}
			lease := t.hold()
			rows := t.ready()
			var named, others []dialect.Ref
			for i := range rows {
				if i%2 == 1 && i < len(rows)-1 {
					named = append(named, rows[i].Ref())
				} else {
					others = append(others, rows[i].Ref())
				}
			}
			gone := []dialect.Ref{{Place: rows[len(rows)-1].Seq + 1_000_000, ID: uuid.New()}}
			t.settle(lease, dialect.Settlement{Archive: archive, Published: slices.Concat(named[:6], gone), Failed: []dialect.Failure{
				{Ref: named[6], Attempts: 1, Delay: time.Hour, Blocking: true, Reason: "once"},
				{Ref: named[7], Attempts: 1, Dead: true, Blocking: true, Reason: "never"},
			}, Hold: named[8:]})
			if left := refs(t.ready()); !slices.Equal(left, others) {
				t.error("a settle of every second row (archive %v) left %v, not %v", archive, left, others)
			}
			if n := len(t.parkedOf(t.box)); n != 3 {
				t.error("a settle that parks three rows (archive %v) parked %d", archive, n)
			}
			// A settle of parked rows must also change only the rows that it names.
			due := t.due()
			t.settle(lease, dialect.Settlement{Archive: archive, PublishedParked: []dialect.Ref{due[0].Ref()}})
			if n := len(t.parkedOf(t.box)); n != 2 {
				t.error("a settle of one parked row (archive %v) left %d of 3, want 2", archive, n)
			}
			want := 0
			if archive {
				want = 7
			}
			t.expect(fmt.Sprintf("messages kept of 7 published (archive %v)", archive), t.replay(everything), want)
			t.clear()
			_, err := t.operator.Purge(t.ctx, 0, 0)
			t.must(err, "purge")
		}
	},
}

var onlyTheMessageThatWasRead = Scenario{
	Name:    "Settle/OnlyTheMessageThatWasRead",
	Promise: "a settle skips a row that another message has replaced, whatever the outcome",
	lanes:   1,
	run: func(t *trial) {
		var lease dialect.Lease
		var ready, parked []dialect.Ref
		// fill makes five ready rows and four parked ones that are due: three retries, and a
		// message held behind the first.
		fill := func(enqueue func(messages ...outbox.Message)) {
			lease = t.hold()
			enqueue(t.message("p"), t.message("p"), t.message("q"), t.message("r"))
			first := refs(t.ready())
			if len(first) != 4 {
				t.fail("%d of 4 messages are ready", len(first))
			}
			once := func(row dialect.Ref) dialect.Failure {
				return dialect.Failure{Ref: row, Attempts: 1, Blocking: true, Reason: "once"}
			}
			t.settle(lease, dialect.Settlement{
				Hold: first[1:2], Failed: []dialect.Failure{once(first[0]), once(first[2]), once(first[3])},
			})
			enqueue(t.message("a"), t.message("b"), t.message("c"), t.message("c"), t.message(""))
			due := t.due()
			slices.SortFunc(due, func(a, b dialect.Row) int { return cmp.Compare(a.Seq, b.Seq) })
			ready, parked = refs(t.ready()), refs(due)
			if len(ready) != 5 || len(parked) != 4 {
				t.fail("%d of 5 messages are ready and %d of 4 are due", len(ready), len(parked))
			}
		}
		settlement := func(archive bool, ready, parked []dialect.Ref) dialect.Settlement {
			retry := func(row dialect.Ref) dialect.Failure {
				return dialect.Failure{Ref: row, Attempts: 7, Delay: time.Hour, Blocking: true, Reason: "again"}
			}
			dead := func(row dialect.Ref) dialect.Failure {
				return dialect.Failure{Ref: row, Attempts: 8, Dead: true, Blocking: true, Reason: "never"}
			}
			return dialect.Settlement{
				Archive:   archive,
				Published: ready[:2], Failed: []dialect.Failure{retry(ready[2]), dead(ready[4])}, Hold: ready[3:4],
				PublishedParked: parked[:2], FailedParked: []dialect.Failure{retry(parked[2]), dead(parked[3])},
			}
		}
		// changesNothing settles each outcome of s alone, and then all together.
		changesNothing := func(whose string, s dialect.Settlement) {
			before := t.snapshot()
			for _, alone := range []struct {
				what string
				dialect.Settlement
			}{
				{"published", dialect.Settlement{Archive: s.Archive, Published: s.Published}},
				{"held", dialect.Settlement{Hold: s.Hold}},
				{"failed", dialect.Settlement{Failed: s.Failed}},
				{"published from parked", dialect.Settlement{Archive: s.Archive, PublishedParked: s.PublishedParked}},
				{"failed again", dialect.Settlement{FailedParked: s.FailedParked}},
				{"in all outcomes", s},
			} {
				t.settle(lease, alone.Settlement)
				if after := t.snapshot(); after != before {
					t.fail("a settle of rows under %s ids, %s (archive %v), changed the tables:\nbefore %s\n after %s", whose, alone.what, s.Archive, before, after)
				}
			}
			if n, err := t.box.Replay(t.ctx, everything, 0); err != nil || n != 0 {
				t.fail("a settle of rows under %s ids (archive %v) archived %d, want 0 (error: %v)", whose, s.Archive, n, err)
			}
		}
		foreign := func(rows []dialect.Ref) []dialect.Ref {
			rows = slices.Clone(rows)
			for i := range rows {
				rows[i].ID = uuid.New()
			}
			return rows
		}
		// turned gives each row the id of the next one.
		turned := func(rows []dialect.Ref) []dialect.Ref {
			other := slices.Clone(rows)
			for i := range rows {
				other[i].ID = rows[(i+1)%len(rows)].ID
			}
			return other
		}
		for _, archive := range []bool{true, false} {
			fill(t.enqueueUnrecorded)
			changesNothing("foreign", settlement(archive, foreign(ready), foreign(parked)))
			changesNothing("each other's", settlement(archive, turned(ready), turned(parked)))
			// Only the correct refs take effect. Then settle the rest.
			t.settle(lease, settlement(archive,
				slices.Concat(ready[:1], foreign(ready[1:])), slices.Concat(foreign(parked[:3]), parked[3:])))
			if s := t.stats(); s.Ready != 4 || s.Dead != 1 || s.Retry != 2 || s.Held != 1 {
				t.error("a settle with one right id among five ready rows and one among four parked ones (archive %v) left %d ready, %d dead, %d retry, %d held; want 4, 1, 2, 1",
					archive, s.Ready, s.Dead, s.Retry, s.Held)
			}
			t.settle(lease, settlement(archive, ready, parked))
			if s := t.stats(); s.Ready != 0 || s.Dead != 2 || s.Retry != 2 || s.Held != 1 {
				t.error("the correct settle afterwards (archive %v) left %d ready, %d dead, %d retry, %d held; want 0, 2, 2, 1", archive, s.Ready, s.Dead, s.Retry, s.Held)
			}
			want := 0
			if archive {
				want = 4
			}
			t.expect(fmt.Sprintf("messages kept of 4 published (archive %v)", archive), t.replay(everything), want)
			t.clear()
			_, err := t.box.Purge(t.ctx, 0, 0)
			t.must(err, "purge")
		}
		// The skipped rows are delivered.
		fill(t.enqueueAll)
		changesNothing("foreign", settlement(true, foreign(ready), foreign(parked)))
		t.release(lease)
		t.start()
		t.finishWithoutDuplicates()
	},
}

var archiveFails = Scenario{
	Name:    "Settle/ArchiveFails",
	Promise: "if archiving fails, a published message still leaves the outbox, once, and the relay reports it",
	lanes:   1,
	run: func(t *trial) {
		r := t.start()
		t.produce(load{messages: 50, keys: 10})
		t.awaitDelivered()
		t.drop(t.box, isDone)

		// Test a batch with only successes, then a batch with every outcome.
		t.produce(load{messages: 100, keys: 10})
		t.awaitDelivered()
		t.broker.first(1, ofKey("retry"), refuse(errors.New("not now")))
		dead := t.broker.first(1, ofKey("dead"), refuse(relay.Permanent(errors.New("never"))))
		t.enqueueAll(t.message("retry"), t.message("retry"), t.message("dead"), t.message("dead"), t.message("fine"), t.message(""))
		t.await("the dead message", func() bool { return dead.seen() == 1 && t.stats().Dead == 1 })
		t.expect("messages requeued without a done table", t.requeue(everything), 1)
		t.finishWithoutDuplicates()
		told := 0
		for _, e := range eventsOf[relay.ArchiveFailed](r) {
			told += e.Messages
			if c := t.target.Dialect.Classify(e.Err); c != dialect.Missing {
				t.error("the error of the missing table has class %v, want Missing: %v", c, e.Err)
			}
		}
		if want := 106; told != want {
			t.error("the relay reported %d unarchived messages, want %d", told, want)
		}
	},
}

// isDone reports whether name is the quoted name of a done table.
func isDone(name string) bool {
	return strings.HasSuffix(strings.TrimRight(strings.ToLower(name), "\"`]"), "_done")
}

var manyLongReasons = Scenario{
	Name:    "Settle/ManyLongReasons",
	Promise: "a batch of failures with long reasons is settled, whatever the server's limit on the size of a statement",
	lanes:   1,
	run: func(t *trial) {
		const n = 600
		t.broker.when(anyMessage, refuse(relay.Permanent(errors.New(strings.Repeat(`"'\ä`, dialect.MaxReason)))))
		t.enqueue("", n)
		t.start(func(c *relay.Config) { c.Batch = n })
		t.await("every message to be dead", func() bool { return t.stats().Dead == n })
	},
}

var settleCut = Scenario{
	Name:    "Settle/CutAtEveryStep",
	Promise: "a settle that loses its connection at any step is atomic and can be repeated",
	lanes:   1,
	run: func(t *trial) {
		var lease dialect.Lease
		var s dialect.Settlement
		do := func(ctx context.Context, box *outbox.Outbox) error {
			return refused(box.Store().Settle(ctx, box.DB(), lease, longTime, s))
		}
		for _, archive := range []bool{true, false} {
			t.cutAtEveryStep(operation{
				name: fmt.Sprintf("a settle of published messages (archive %v)", archive),
				prepare: func() {
					t.enqueueAll(t.message("a"), t.message("b"), t.message(""))
					lease = t.hold()
					s = dialect.Settlement{Archive: archive, Published: refs(t.ready())}
				},
				do: do,
			})
			t.cutAtEveryStep(operation{
				name: fmt.Sprintf("a settle of all outcomes (archive %v)", archive),
				prepare: func() {
					lease = t.hold()
					t.enqueueAll(t.message("p"), t.message("p"), t.message("q"))
					rows := t.ready()
					t.settle(lease, dialect.Settlement{Failed: []dialect.Failure{
						{Ref: rows[0].Ref(), Attempts: 1, Blocking: true, Reason: "once"},
						{Ref: rows[2].Ref(), Attempts: 1, Blocking: true, Reason: "once"},
					}, Hold: []dialect.Ref{rows[1].Ref()}})
					s = dialect.Settlement{Archive: archive}
					for _, row := range t.due() {
						if row.Key.V == "p" {
							s.PublishedParked = append(s.PublishedParked, row.Ref()) // the retry and the message held behind it
						} else {
							s.FailedParked = append(s.FailedParked, dialect.Failure{Ref: row.Ref(), Attempts: 2, Delay: time.Hour, Blocking: true, Reason: "twice"})
						}
					}
					t.enqueueAll(t.message("a"), t.message("b"), t.message("b"), t.message("c"), t.message(""))
					rows = t.ready()
					s.Published = []dialect.Ref{rows[0].Ref(), rows[4].Ref()}
					s.Hold = []dialect.Ref{rows[2].Ref()}
					s.Failed = []dialect.Failure{
						{Ref: rows[1].Ref(), Attempts: 1, Delay: time.Hour, Blocking: true, Reason: "once"},
						{Ref: rows[3].Ref(), Attempts: 1, Dead: true, Blocking: true, Reason: "never"},
					}
				},
				do: do,
			})
		}
	},
}
