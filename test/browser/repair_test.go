package browser_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/ui"
)

// press activates a link or a button with the keyboard, and waits for the next page.
func (b *browser) press(text string) {
	b.Helper()
	b.tabTo(text)
	b.do(chromedp.Evaluate[chromedp.Void]("window.left = true"), chromedp.KeyEvent(kb.Enter))
	b.await("!window.left")
}

// confirm checks a confirmation page, gives a reason, and presses its button.
func (b *browser) confirm(title string) {
	b.Helper()
	b.await(fmt.Sprintf("document.querySelector('h1').innerText == %q && document.activeElement.id == 'why'", title+"?"))
	b.checkAccessible(title)
	b.do(chromedp.KeyEvent("an incident"))
	b.press(title)
	b.reads("Done: ")
}

// An edit changes only what the operator types.
func TestBrowserEdit(t *testing.T) {
	level.Long(t, "starts a browser")
	box := uitest.NewBox(t, 1)
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token, AllowEdit: true}))
	for payload, added := range map[string]string{
		"\n\n\t</textarea> &amp; + ä😀 \u00a0\u0085\u2028\ufeff\x1b\f \n": "x\ny",
		"\r\na,b\r\n": "x\r\ny",
	} {
		uitest.Put(t, box, outbox.Message{Topic: "orders", Key: "42", Type: "placed", Payload: []byte(payload)})
		uitest.Drain(t, box, uitest.Refuse("no"))
		b.open("/parked")
		b.press("0") // the message's id
		b.press("Show the payload")
		b.checkAccessible("the payload")
		b.press("Edit and retry")
		b.await("document.activeElement.id == 'payload'")
		b.checkAccessible("the form")
		b.do(chromedp.Evaluate[chromedp.Void]("document.activeElement.setSelectionRange(999, 999)"), chromedp.KeyEvent("x"+kb.Enter+"y"))
		b.press("Review")
		b.confirm("Edit and retry 1 message")
		b.checkAccessible("the result")
		if got := uitest.Deliver(t, box); !slices.Equal(got, []string{payload + added}) {
			t.Errorf("delivered %q, want %q", got, payload+added)
		}
	}
}

// An operator narrows a group of reasons, discards it, and replays it.
func TestBrowserDiscardAndReplay(t *testing.T) {
	level.Long(t, "starts a browser")
	const reason = "unknown currency\r\n\tin \"C:\\new\"\n"
	box := uitest.NewBox(t, 2)
	uitest.Kill(t, box, reason, reason, reason+"again", "unknown currency")
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token}))
	b.open("/parked")
	b.press("2")
	b.do(chromedp.SendKeys("[name=enqueued-since]", "2020-01-31 15:04:05+00"))
	b.press("Search")
	b.checkAccessible("the search")
	b.press("Discard what matches")
	b.confirm("Discard 2 messages")

	b.open("/replay")
	b.do(chromedp.Click("[value=discarded]"), chromedp.SendKeys("[name=error]", "currency"), chromedp.SendKeys("[name=enqueued-since]", "20h"))
	b.checkAccessible("the replay")
	b.press("Count them")
	b.confirm("Replay 2 messages")
	if got := uitest.Deliver(t, box); !slices.Equal(got, []string{reason, reason}) {
		t.Errorf("delivered %q, want the group's two messages", got)
	}
}

// reads waits until the page has a text.
func (b *browser) reads(text string) {
	b.Helper()
	b.await(fmt.Sprintf("document.body.innerText.includes(%q)", text))
}

// expectStatus waits for the console message of a failed request, and keeps it from failing the test.
func (b *browser) expectStatus(status int) {
	b.Helper()
	want := fmt.Sprint("status of ", status)
	await.True(b.T, "a "+want, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		i := slices.IndexFunc(b.wrong, func(text string) bool { return strings.Contains(text, want) })
		if i >= 0 {
			b.wrong = slices.Delete(b.wrong, i, i+1)
		}
		return i >= 0
	})
}

// An operator who forgets to pause need not type the payload again.
func TestBrowserEditRetry(t *testing.T) {
	level.Long(t, "starts a browser")
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, outbox.Message{Topic: "orders", Key: "42", Type: "placed"})
	uitest.Drain(t, box, func(relay.Message) error { return errors.New("timeout") })
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token, AllowEdit: true}))
	b.open("/parked/1")
	b.press("Edit…")
	b.do(chromedp.SendKeys("#payload", "corrected"))
	b.press("Review")
	b.expectStatus(http.StatusConflict)
	b.reads("not dead or paused")
	b.checkAccessible("the refusal")

	if err := uitest.Operator(t, box, "an edit").Pause(t.Context(), outbox.Scope{Topic: "orders"}, 0); err != nil {
		t.Fatal(err)
	}
	b.press("Review")
	b.reads("an earlier try")
	b.confirm("Edit 1 message")
	b.open("/parked/1?payload=1")
	b.reads("corrected")
}

// An undo takes a key that has gone on only by its link or its checkbox.
func TestBrowserUndo(t *testing.T) {
	level.Long(t, "starts a browser")
	box := uitest.NewBox(t, 2)
	delivers := func(want ...string) {
		t.Helper()
		if got := uitest.Deliver(t, box); !slices.Equal(got, want) {
			t.Errorf("delivered %q, want %q", got, want)
		}
	}
	for _, name := range []string{"a1", "b1", "b2", "c1", "c2"} {
		uitest.Put(t, box, outbox.Message{Topic: "orders", Key: name[:1], Type: "placed", Payload: []byte(name)})
	}
	uitest.Drain(t, box, uitest.Refuse("no"))
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token}))
	b.open("/parked")
	b.press("Discard all dead")
	b.reads("releases 2 newer messages")
	b.confirm("Discard 3 messages")
	delivers("b2", "c2")

	b.press("Undo")
	b.checkAccessible("the undo")
	b.do(chromedp.SendKeys("[name=since]", "20h"))
	b.press("Count them")
	b.reads("gone on in 2 keys")
	b.confirm("Undo 1 discard")
	delivers("a1")

	b.open("/find?key=b")
	b.press("Undo…")
	b.reads("nothing is selected")
	b.checkAccessible("the empty undo")
	b.press("Include the keys")
	b.confirm("Undo 1 discard")
	delivers("b1")

	b.press("Undo")
	b.do(chromedp.Click("[name=all]"), chromedp.Click("[name=reorder]"))
	b.press("Count them")
	b.confirm("Undo 1 discard")
	delivers("c1")
}
