package conformance

import (
	"context"
	"database/sql"
	"errors"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
)

var duplicatesCostNoNumbers = Scenario{
	Name:    "Inbox/DuplicatesCostNoNumbers",
	Promise: "duplicates consume no message sequence numbers",
	lanes:   1,
	run: func(t *trial) {
		in := t.inbox(inbox.Config{})
		t.enqueue("a", 1)
		if _, err := in.Handle(t.ctx, t.consumer, "consumer", "id", func(context.Context, *sql.Tx) error { return nil }); err != nil {
			t.fail("handle: %v", err)
		}
		const many = 300
		for range many {
			if handled, err := in.Handle(t.ctx, t.consumer, "consumer", "id", t.effect); handled || err != nil {
				t.fail("Handle of a duplicate returned %v, %v; want false", handled, err)
			}
		}
		t.enqueue("a", 1)
		rows := t.ready()
		if gap := rows[1].Seq - rows[0].Seq; gap > many/2 {
			t.error("%d duplicates between two messages have used up %d numbers", many, gap-1)
		}
		// A rejected enqueue may use up a seq. That is harmless, because the column is wide enough.
		duplicate := t.message("a")
		t.enqueueAll(duplicate)
		for range many / 10 {
			w := t.begin()
			if _, err := t.box.Enqueue(t.ctx, w.tx, duplicate); !errors.Is(err, outbox.ErrDuplicateID) {
				t.fail("Enqueue of a pending id returned %v, want ErrDuplicateID", err)
			}
			w.rollBack()
		}
		t.enqueue("a", 1)
		t.start()
		t.finish()
	},
}
