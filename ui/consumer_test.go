package ui_test

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/ui"
)

func TestConsumerOverview(t *testing.T) {
	box, producer, event := uitest.NewBox(t, 2), uitest.NewBox(t, 2), uitest.Event(uuid.New())
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	c.misses(c.get("/"), "eceiver")
	stop := uitest.Receive(t, box, "east", uitest.Source{Bodies: []string{event, event, event, "?"}, Waiting: 1200})
	uitest.Receive(t, box, "west", uitest.Source{Err: errors.New("<b>refused")})
	c.awaits("/", "Consumer billing", `"in-broker">1,200<`, `"duplicates">2<`, `"undecodable">1<`, "will be handled next", "Nothing needs a person",
		"the queue &lt;orders&gt;", `badge receiving`, `badge failing`, "&lt;b&gt;refused")

	stop()
	c.awaits("/", "Stalled: no receiver works: the queue &lt;orders&gt;: &lt;b&gt;refused", `"in-broker">unknown<`, "badge stopped")
	shop := client{t, uitest.NewShop(t, ui.Config{}, ui.Member{Name: "a", Outbox: producer}, ui.Member{Name: "b", Outbox: box}), ""}
	shop.sees(shop.lists("/", "b stalled, a ok"), "Stalled: no receiver works", "consumer billing: duplicates 2, undecodable 1")
}

func TestFullConsumer(t *testing.T) {
	t.Parallel()
	box := uitest.NewBox(t, 2)
	uitest.Overfill(t, box)
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	c.awaits("/", "Full: the backlog is at its limit", "works on it; start", "See why", ">Instances<")
	c.sees(c.get("/parked?state=retry"), "the bank is down")
}

func TestLossIsShown(t *testing.T) {
	box := uitest.NewBox(t, 2)
	uitest.Receive(t, box, "east", uitest.Source{Loss: &receive.Loss{ID: "1", Topic: "orders", Messages: 80, Reason: "<b>trimmed"}})
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	c.awaits("/", "80 lost: &lt;b&gt;trimmed", `href="/parked?id=`, "includes 1 notice of a loss")
	for _, path := range []string{"/parked?state=scheduled", "/parked/1"} {
		c.sees(c.get(path), ">loss<", "notice of a loss", ">never<")
	}
	id := regexp.MustCompile(`parked\?id=([\w-]+)`).FindStringSubmatch(c.get("/"))[1]
	c.sees(c.get("/find?id="+id), ">loss<")
	shop := client{t, uitest.NewShop(t, ui.Config{}, ui.Member{Name: "a", Outbox: uitest.NewBox(t, 2)}, ui.Member{Name: "b", Outbox: box}), ""}
	shop.sees(shop.lists("/", "b lost, a ok"), "80 lost: &lt;b&gt;trimmed", "Scheduled includes 1 notice of a loss")
}

var foundAt = regexp.MustCompile(`class="two" href="/outboxes/(\w+)/">.*\s*<td class="state"><span class="badge[^>]*>([\w ]+)`)

func TestFindFollowsID(t *testing.T) {
	var members []ui.Member
	for _, name := range []string{"lacks", "purged", "handled", "dead", "other", "producer"} {
		members = append(members, ui.Member{Name: name, Outbox: uitest.NewBox(t, 2)})
	}
	accept := func(relay.Message) error { return nil }
	id := uitest.Put(t, members[5].Outbox, message("k"))[0]
	uitest.Hand(t, members[0].Outbox, uuid.New())
	for _, m := range members[1:4] {
		uitest.Hand(t, m.Outbox, id)
	}
	uitest.Drain(t, members[3].Outbox, uitest.Refuse("no"))
	for _, i := range []int{1, 2, 5} {
		uitest.Drain(t, members[i].Outbox, accept)
	}
	if _, err := members[1].Outbox.DB().ExecContext(t.Context(), "DELETE FROM outbox_done"); err != nil {
		t.Fatal(err)
	}
	c := client{t, uitest.NewShop(t, ui.Config{}, members...), ""}
	text := c.get("/find?id=" + id.String())
	var got []string
	for _, m := range foundAt.FindAllStringSubmatch(text, -1) {
		got = append(got, m[1]+" "+m[2])
	}
	if want := "producer published, dead dead, purged received, handled done, lacks not received"; strings.Join(got, ", ") != want {
		t.Errorf("the search lists %q, want %s", got, want)
	}
	c.sees(text, "Found in 4 of 6 outboxes", `Not in <a href="/outboxes/other/">`)
	c.sees(c.get("/find?id="+uuid.NewString()), "Not found in 6 outboxes")
	c.sees(c.get("/outboxes/purged/find?id="+id.String()), "No longer kept")
}

// awaits waits until a page shows all of want.
func (c client) awaits(path string, want ...string) {
	c.Helper()
	await.Text(c.T, func() string { return c.get(path) }, want...)
}
