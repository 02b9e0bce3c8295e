package browser_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

// An operator pauses a topic on a phone, resumes it at a rate, and lifts that.
func TestBrowserPause(t *testing.T) {
	level.Long(t, "starts a browser")
	box := uitest.NewBox(t, 2)
	uitest.Put(t, box, outbox.Message{Topic: "orders", Type: "placed"})
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token}))
	confirm := func(title string, want ...outbox.Control) {
		t.Helper()
		b.await("document.activeElement.id == 'why'")
		if got := js[string](b, "document.querySelector('h1').innerText"); got != title+"?" {
			t.Fatalf("the page asks %q, want %q", got, title)
		}
		b.do(chromedp.KeyEvent("an incident"))
		b.tabTo(title)
		b.do(chromedp.KeyEvent(kb.Enter))
		b.reads("Done. Relays follow")
		got, err := box.Controls(t.Context())
		if err != nil || !slices.EqualFunc(got, want, func(a, b outbox.Control) bool { return a.Scope == b.Scope && a.Paused == b.Paused && a.Rate == b.Rate }) {
			t.Fatalf("the controls are %+v (%v), want %+v", got, err, want)
		}
	}
	orders := outbox.Scope{Topic: "orders"}
	b.onPhone("/controls", "[aria-label=Pause] button")
	b.do(chromedp.SendKeys("[aria-label=Pause] [name=topic]", "orders"), chromedp.SendKeys("[name=for]", "2h"+kb.Enter))
	confirm(`Pause topic "orders" for 2 h`, outbox.Control{Scope: orders, Paused: true})
	b.onPhone("/", ".controls .paused", ".controls button", "#shelved-count")
	if text := js[string](b, "document.querySelector('.controls').innerText"); !strings.Contains(text, "By maria: an incident") {
		t.Errorf("the overview does not say who paused and why:\n%s", text)
	}
	b.do(chromedp.SendKeys(".controls [name=rate]", "100/m"+kb.Enter))
	confirm(`Resume topic "orders" at 100/m`, outbox.Control{Scope: orders, Rate: 100.0 / 60})
	b.press("Controls")
	b.tabTo("Lift")
	b.do(chromedp.KeyEvent(kb.Enter))
	confirm(`Lift the pace of topic "orders"`)
}

func TestBrowserControlsAccessible(t *testing.T) {
	level.Long(t, "starts a browser")
	box := uitest.NewBox(t, 4)
	expired := uitest.Control(t, box, nil)
	wide := strings.Repeat("t", 200)
	if err := uitest.Operator(t, box, strings.Repeat("r", 200)).Pause(t.Context(), outbox.Scope{Topic: wide}, time.Hour); err != nil {
		t.Fatal(err)
	}
	b := browse(t, uitest.NewShop(t, ui.Config{Token: uitest.Token}, ui.Member{Name: "a", Outbox: box}))
	b.open("/")
	b.await("document.querySelector('.outboxes .paused') != null")
	b.accessible("/")
	for _, path := range []string{"", "controls", "parked", "parked/1", "replay", "find?id=" + expired.String(), "act/pause?all=1", "act/expire?after=1h&topic=" + wide} {
		b.accessible("/outboxes/a/" + path)
	}
}
