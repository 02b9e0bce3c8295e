package browser_test

import (
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

// An operator copies keys and a time from the list, and searches for them.
func TestBrowserText(t *testing.T) {
	level.Long(t, "starts a browser")
	box := uitest.NewBox(t, 1)
	keys := []string{"a b", "a  b", " a b", "a b ", "a\u00a0b", "a\nb", "山田\u3000太郎", "می\u200cخواهم"}
	for _, key := range keys {
		uitest.Put(t, box, outbox.Message{Topic: "orders", Key: key, Type: "placed", Payload: []byte("\nfirst\r\n")})
	}
	uitest.Drain(t, box, uitest.Refuse("no"))
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token}))
	b.accessible("/parked")
	shown := js[[]string](b, "[...document.querySelectorAll('[data-label=Key]')].map(e => e.innerText)")
	at := js[string](b, "document.querySelector('td time').innerText")
	if !slices.Equal(shown[6:], keys[6:]) || len(slices.Compact(slices.Sorted(slices.Values(shown)))) != len(keys) {
		t.Errorf("the keys %q are shown as %q", keys, shown)
	}
	for _, key := range shown {
		b.open("/find")
		b.do(chromedp.SetValue("[name=key]", key), chromedp.SendKeys("[name=key]", kb.Enter))
		b.reads("Found 1 message")
		if got := js[string](b, "document.querySelector('[data-label=Key]').innerText"); got != key {
			t.Errorf("a search for %q has found %q", key, got)
		}
	}

	b.open("/parked")
	b.do(chromedp.SendKeys("[name=enqueued-since]", at), chromedp.SendKeys("[name=older]", "soon"+kb.Enter))
	b.reads("The age cannot be read")
	b.expectStatus(400)
	b.checkAccessible("the error")
	b.do(chromedp.Evaluate[chromedp.Void]("document.querySelector('[name=older]').value = ''"))
	b.press("Search")
	if got := js[string](b, "document.querySelector('[name=enqueued-since]').value"); got != at || !js[bool](b, "document.title.startsWith('Parked')") {
		t.Errorf("the corrected search has the time %q, want a list since %q", got, at)
	}

	b.open("/parked/1?payload=1")
	if got := js[string](b, "document.querySelector('#payload pre').textContent"); got != "\nfirst‹CR›\n" {
		t.Errorf("the payload is shown as %q", got)
	}
}
