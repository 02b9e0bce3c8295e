package ui_test

import (
	"context"
	"database/sql"
	"log/slog"
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/ui"
)

func TestOldestIncludesHeldAndShelved(t *testing.T) {
	held := uitest.NewBox(t, 2)
	uitest.Put(t, held, message("k"), message("k"), message("k"))
	uitest.Drain(t, held, uitest.Refuse("no"))
	shelved := uitest.NewBox(t, 2)
	uitest.Control(t, shelved, nil)
	for state, box := range map[string]*outbox.Outbox{"held": held, "shelved": shelved} {
		execute(t, box, "UPDATE outbox_parked SET created_at = created_at - 86400000000 WHERE pos < (SELECT max(pos) FROM outbox_parked)")
		c := client{T: t, page: uitest.NewPage(t, box, ui.Config{})}
		c.awaits("/", "<dd>1 d</dd>", state+", in topic", `oldest waiting</span><span class="v">1 d<`)
		c.misses(c.get("/"), "The oldest message")
		c.page = uitest.NewShop(t, ui.Config{}, ui.Member{Name: "a", Outbox: box})
		c.awaits("/", "<dd>1 d</dd>", `class="n">1 d<`)
	}
	stuck, _ := uitest.StuckBox(t)
	c := client{T: t, page: uitest.NewPage(t, stuck, ui.Config{})}
	c.sees(c.get("/"), `oldest waiting</span><span class="v">none<`)
}

func TestConsumersDoNotPublish(t *testing.T) {
	for _, revisions := range []bool{false, true} {
		box := uitest.NewBox(t, 2)
		billing, err := consumer.New(box, consumer.Config{
			Name: "billing", Revisions: revisions, Relay: relay.Config{UntilEmpty: true}, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		consumer.Handle(billing, outbox.Event[any]{Topic: "orders", Type: "placed"}, func(context.Context, *sql.Tx, any) error { return nil })
		billing.Ignore("order.placed")
		m := message("k")
		m.Revision = 1
		handled := uitest.Put(t, box, m)[0]
		ignored := uuid.New()
		uitest.Hand(t, box, ignored)
		execute(t, box, "DELETE FROM outbox_receiver") // the handlers' mark is enough
		if err := billing.Run(t.Context()); err != nil {
			t.Fatal(err)
		}

		c := client{T: t, who: "jo", page: uitest.NewShop(t, ui.Config{Token: token}, ui.Member{Name: "a", Outbox: box})}
		ids := "?id=" + handled.String() + "+" + ignored.String()
		if got := statesOn(c.get("/find" + ids)); !slices.Equal(got, []string{"handled", "ignored"}) {
			t.Errorf("the states are %q, want handled and ignored", got)
		}
		for _, path := range []string{"/", "/find?key=k", "/outboxes/a/", "/outboxes/a/act/replay?all=1", "/outboxes/a/parked" + ids} {
			c.misses(c.get(path), "published")
		}
		execute(t, box, "DELETE FROM outbox_inbox")
		if got := statesOn(c.get("/find" + ids)); !slices.Equal(got, []string{"done", "done"}) {
			t.Errorf("without the inbox's records the states are %q, want done", got)
		}
	}
}
