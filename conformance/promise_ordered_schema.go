package conformance

import (
	"errors"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

var wrongLanesAreRefused = Scenario{
	Name: "Schema/WrongLanesAreRefused",
	Promise: "a mismatch in the number of lanes is reported with both numbers: at startup, on migration, and at the " +
		"first message in a wrong lane",
	run: func(t *trial) {
		for _, lanes := range []int{t.tables.Lanes / 2, t.tables.Lanes * 2} {
			other := t.boxOf(&dialect.Tables{Schema: t.tables.Schema, Prefix: t.tables.Prefix, Lanes: lanes}, t.db, t.target.Dialect)
			err := other.Check(t.ctx)
			has, set := fmt.Sprintf("has %d lanes", t.tables.Lanes), fmt.Sprintf("is set to %d", lanes)
			if !errors.Is(err, outbox.ErrNotReady) || !strings.Contains(fmt.Sprint(err), has) || !strings.Contains(fmt.Sprint(err), set) {
				t.error("check with %d lanes: %v; want one that says %q and %q", lanes, err, has, set)
			}
			_, err = other.Migrate(t.ctx)
			if wrong := new(dialect.LanesError); !errors.As(err, &wrong) || *wrong != (dialect.LanesError{Schema: t.tables.Lanes, Set: lanes}) {
				t.error("migrate with %d lanes: %v; want a *dialect.LanesError with both numbers", lanes, err)
			}
			in, err := other.Inspect(t.ctx)
			t.must(err, "inspect with %d lanes", lanes)
			if len(in.Problems) > 0 {
				t.error("Inspect reports the problems %q, want none: only the number of lanes is wrong", in.Problems)
			}
			refused := 0
			for n := range 20 {
				tx := t.beginTx(t.db)
				if _, err := other.Enqueue(t.ctx, tx, t.message(fmt.Sprint("key-", n))); err != nil {
					refused++
				}
				t.must(tx.Rollback(), "roll back")
			}
			if refused == 0 {
				t.error("an outbox set to %d lanes enqueued all 20 messages, want some refused", lanes)
			}
		}
		t.must(t.box.Check(t.ctx), "check with the right number of lanes")
	},
}
