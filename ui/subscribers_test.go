package ui_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

func TestSubscribersOverview(t *testing.T) {
	box := uitest.NewBox(t, 2)
	c := client{t, uitest.NewPage(t, box, ui.Config{Flags: "--prefix outbox"}), ""}
	c.misses(c.get("/"), "subscriber", ">Subscribers")
	if err := box.EnableSubscribers(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	c.sees(c.get("/"), "There is no subscriber yet", "Nothing needs a person")

	const name, remove = "<b>mail\u202e", "outbox subscribers --remove &#39;&lt;b&gt;mail&#39;$&#39;\\xe2"
	uitest.PublishAgo(t, box, 3, 50*time.Hour)
	uitest.Subscribe(t, box, name, 1, "orders", "<i>refunds\u202e")
	uitest.Silence(t, box, 49*time.Hour)
	uitest.Subscribe(t, box, "billing", 3, "orders")
	text := c.get("/")
	c.sees(text, "has unread messages, and last read 49h", "badge reading", "badge silent", "orders, &lt;i&gt;refunds", "has stopped reading", "<code>"+remove, "--prefix outbox</code>",
		`"Lag" class="n">2 d 2 h<`, `"Unread" class="n">2<`, `"Last read" class="n">2 d 1 h ago<`, "waits up to 7 d")
	c.misses(text, "<b>", "<i>", "\u202e")

	uitest.PublishAgo(t, box, 1, 50*time.Hour)
	text = c.get("/")
	c.sees(text, "badge behind", "Behind: subscriber &#34;&lt;b&gt;mail", "the purge waits for it only another 6", "<code>"+remove)
	c.misses(text, "<b>", "\u202e", "Nothing needs a person")

	uitest.Overrun(t, box)
	c.sees(c.get("/"), "badge overrun", "Overrun: subscriber &#34;billing&#34; is overrun: the purge has deleted messages")

	if err := uitest.Operator(t, box, "retired").RemoveSubscriber(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	c.misses(c.get("/"), "&lt;b&gt;mail")
	text = c.get("/audit")
	c.sees(text, ">remove subscriber<", "--remove &#39;&lt;b&gt;mail", `"Changed" class="n">–<`)
	c.misses(text, "<b>", "\u202e")
}

func TestShopRanksSubscribers(t *testing.T) {
	stuck, _ := uitest.StuckBox(t)
	members := []ui.Member{{Name: "a", Outbox: stuck}}
	for i, lag := range []time.Duration{time.Hour, 90 * time.Hour, 100 * time.Hour, 2 * time.Hour} {
		box := uitest.NewBox(t, 2)
		uitest.PublishAgo(t, box, 1, lag)
		uitest.Subscribe(t, box, "<b>mail", 0, "orders")
		members = append(members, ui.Member{Name: string(rune('b' + i)), Outbox: box})
	}
	for _, name := range []string{"w", "x", "y", "z"} {
		uitest.Subscribe(t, members[3].Outbox, name, 0, "orders")
	}
	uitest.Overrun(t, members[4].Outbox)
	c := client{t, uitest.NewShop(t, ui.Config{}, members...), ""}
	text := c.lists("/", "e lost, d behind, c behind, a stuck, b ok")
	c.sees(text, "Overrun: subscriber", "<code>outbox subscribers --remove &#39;&lt;b&gt;mail&#39; --outbox c</code>", "And 2 more subscribers at risk",
		"Read by subscriber &#34;&lt;b&gt;mail&#34;: lag 1h", "Read by 5 subscribers, the slowest")
	c.misses(text, "<b>")
	c.lists("/?state=behind", "d behind, c behind")
}

func TestUnreadableSubscribersLeaveTheRest(t *testing.T) {
	box, _ := uitest.StuckBox(t)
	uitest.Subscribe(t, box, "mail", 0, "orders")
	uitest.DamageSubscribers(t, box)
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	c.sees(c.get("/"), "the subscribers cannot be read", `id="dead-count">1<`)
}
