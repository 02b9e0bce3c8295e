package conformance

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/inbox"
)

var routineInbox = Scenario{
	Name:    "Routine/Inbox",
	Promise: "the inbox's routine and the inbox in Go see each other's ids, compare them byte for byte, and refuse the same ones",
	Needs:   []Need{Routines},
	run: func(t *trial) {
		db, in := t.as(&t.tables, Consumer), t.inbox(inbox.Config{})
		record := func(tx *sql.Tx, consumer, id string, want bool) {
			fresh, err := t.routines().Record(t.ctx, tx, consumer, id)
			t.must(err, "call the inbox's routine")
			if fresh != want {
				t.error("consumer %+.24q, id %+.24q: the routine reports new = %t, want %t", consumer, id, fresh, want)
			}
		}
		handle := func(consumer, id string, want bool) {
			handled, err := in.Handle(t.ctx, db, consumer, id, func(context.Context, *sql.Tx) error { return nil })
			t.must(err, "handle")
			if handled != want {
				t.error("consumer %+.24q, id %+.24q: Handle reports %t, want %t", consumer, id, handled, want)
			}
		}
		names := []string{"id", "ID", "id ", " ", "\u00e9", "e\u0301", "\U0001f600", "\U0001f601", `'"\`, "%", "0", ofBytes(255)}
		for _, s := range names {
			tx := t.beginTx(db)
			record(tx, "routine", s, true)
			t.must(tx.Rollback(), "roll back")

			handle("go", s, true)
			tx = t.beginTx(db)
			record(tx, "routine", s, true)
			record(tx, "routine", s, false) // a duplicate must not end the transaction
			record(tx, "go", s, false)
			record(tx, s, "an id", true)
			if fresh, err := in.Record(t.ctx, tx, s, "an id"); err != nil || fresh {
				t.error("consumer %+.24q: Record after the routine returned %t, %v, want a duplicate", s, fresh, err)
			}
			t.must(tx.Commit(), "commit")
			handle("routine", s, false)
		}

		refuses := func(argument, consumer, id string) {
			what := fmt.Sprintf("the consumer %+.24q with the id %+.48q", consumer, id)
			if _, err := in.Recorded(t.ctx, db, consumer, id); err == nil {
				t.error("the inbox accepted %s", what)
			}
			t.refusesIn(db, what, argument, func(tx *sql.Tx) error {
				_, err := t.routines().Record(t.ctx, tx, consumer, id)
				return err
			})
		}
		for _, s := range []string{"", ofBytes(256), fmt.Sprintf("%-256s", "spaces")} {
			refuses("consumer", s, "refused")
			refuses("message_id", "refused", s)
		}
		for _, s := range []string{"a\x00b", "a\xc3\x28"} {
			refuses("", s, "refused")
			refuses("", "refused", s)
		}
		zero, base64 := uuid.Nil.String(), strings.Repeat("A", 22)
		for _, id := range []string{zero, "{" + zero + "}", uuid.Nil.URN(), strings.Repeat("0", 32), base64, base64 + "=="} {
			refuses("message_id", "refused", id)
		}
		t.pass(0) // only entries from the past can be purged
		n, err := t.store().PurgeInbox(t.ctx, t.db, 0, 500)
		t.must(err, "purge the inbox")
		t.expect("entries in the inbox after the refusals", n, 3*len(names))
	},
}

var routineInboxAtOnce = Scenario{
	Name:    "Routine/InboxAtOnce",
	Promise: "of concurrent calls that record one id, exactly one commits it as new",
	Needs:   []Need{Routines},
	run: func(t *trial) {
		box, in, routines := t.newBox(t.as(&t.tables, Consumer), t.target.Dialect), t.inbox(inbox.Config{}), t.routines()
		for round := range t.size(30, 12) {
			id := fmt.Sprint("id-", round)
			var news atomic.Int64
			// In two of three rounds, the others find an open transaction that has recorded the id.
			end := func() error { return nil }
			if round%3 > 0 {
				tx := t.beginTx(box.DB())
				fresh, err := routines.Record(t.ctx, tx, "consumer", id)
				t.must(err, "call the inbox's routine")
				end = tx.Rollback
				if round%3 == 1 && fresh {
					end = tx.Commit
					news.Add(1)
				}
			}
			together(4, func(n int) {
				var fresh bool
				var err error
				if n == 0 {
					time.Sleep(20 * time.Millisecond) // lets the others queue up; too short a pause cannot cause a failure
					err = end()
				} else {
					err = t.persist(box, func(ctx context.Context, tx *sql.Tx) (err error) {
						if n == 1 {
							fresh, err = in.Record(ctx, tx, "consumer", id)
						} else {
							fresh, err = routines.Record(ctx, tx, "consumer", id)
						}
						return err
					})
				}
				if err != nil {
					t.error("a consumer: %v", err)
				} else if fresh {
					news.Add(1)
				}
			})
			t.expect("calls that committed "+id+" as new", int(news.Load()), 1)
		}
	},
}
