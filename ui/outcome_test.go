package ui_test

import (
	"html"
	"net/http"
	"strconv"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

func TestCorrectedLetterLeadsToItsMessage(t *testing.T) {
	box := uitest.NewBox(t, 2)
	letter, handled := uitest.Correct(t, box)
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	for _, path := range []string{"/find?id=", "/parked?id="} {
		text := c.get(path + letter.String())
		c.sees(text, ">replaced<", handled.String(), ">handled<")
		c.misses(text, ">discarded<", "act/undo", "act/replay")
	}
}

func TestOversizedMessageIsOnlyDiscarded(t *testing.T) {
	box := uitest.NewBox(t, 2)
	id := uitest.Oversize(t, box).String()
	c := client{t, uitest.NewPage(t, box, editing), "jo"}
	for _, path := range []string{"/find?id=" + id, "/find?key=k", "/parked", "/parked/1?payload=1", "/parked/2?payload=1"} {
		text := c.get(path)
		c.sees(text, "act/discard?id=")
		c.misses(text, "act/requeue?id=", "/edit")
	}
	c.sees(c.get("/parked/1"), "get it again with")
	if status, _, _ := c.ask(http.MethodGet, "/parked/1/edit", ""); status != http.StatusBadRequest {
		t.Errorf("the form of an edit has the status %d, want 400", status)
	}
	uitest.Put(t, box, message("k")) // the discard would release it
	_, text := c.order("discard", "state=dead&id="+id)
	c.misses(text, "outbox edit")
	c.sees(text, "Discard 3 messages?", "2 further parts", "releases 1 newer message")

	var garbage uitest.Source
	for n := range 30 {
		garbage.Bodies = append(garbage.Bodies, strconv.Itoa(n))
	}
	uitest.Receive(t, box, "east", garbage)()
	uitest.Handle(t, box, false)
	c.sees(c.get("/parked?state=dead"), `"total">31<`) // a list's count is not a discard's
	c.sees(c.get("/parked"), `"total">34<`)
}

func TestReasonsTellTypesApart(t *testing.T) {
	box := uitest.NewBox(t, 2)
	placed := outbox.Message{Topic: "orders", Type: "placed"}
	uitest.Put(t, box, placed, placed, outbox.Message{Topic: "orders", Type: "paid"})
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	text := c.get("/parked")
	c.sees(text, "type placed and this reason", "type paid and this reason")
	c.selects(c.link(text, "2</a>"), 2)
	c.selects(c.link(text, "1</a>"), 1)
}

func TestHeaderThatNearlyMatches(t *testing.T) {
	box := uitest.NewBox(t, 2)
	m := outbox.Message{Topic: "orders", Type: "placed", Headers: map[string]string{"tenant": "acme"}}
	uitest.Put(t, box, m)
	uitest.Deliver(t, box)
	uitest.Put(t, box, m)
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	const hint = `a message has "tenant=acme"`
	for _, path := range []string{"/parked?", "/history?", "/act/discard?", "/act/replay?"} {
		for _, near := range []string{"tenant%3Dacme+", "Tenant%3DACME"} {
			text := html.UnescapeString(c.get(path + "header=" + near))
			c.sees(text, hint)
			c.misses(text, `name="order"`)
		}
		for _, other := range []string{"tenant%3Dacme", "tenant%3Dacne"} {
			c.misses(html.UnescapeString(c.get(path+"header="+other)), hint)
		}
	}
}

func TestAuditOfAFailedActionSaysAtLeast(t *testing.T) {
	box, _ := uitest.StuckBox(t)
	execute(t, box, `CREATE TRIGGER refuse BEFORE DELETE ON outbox_parked BEGIN SELECT RAISE(ABORT, 'refused'); END`)
	if _, err := uitest.Operator(t, box, "").Discard(t.Context(), outbox.Filter{All: true}, 0); err == nil {
		t.Fatal("the discard has succeeded")
	}
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	c.sees(c.get("/audit"), ">at least 0<")
}
