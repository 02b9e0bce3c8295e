package browser_test

import (
	"regexp"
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

func TestBrowserCorrectedLetter(t *testing.T) {
	level.Long(t, "starts a browser")
	box := uitest.NewBox(t, 2)
	letter, handled := uitest.Correct(t, box)
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token}))
	b.open("/find")
	b.do(chromedp.SendKeys("[name=id]", letter.String()+kb.Enter))
	b.reads(handled.String())
	states := js[string](b, "[...document.querySelectorAll('.list .state')].map(e => e.innerText).join()")
	if buttons := js[int](b, "document.querySelectorAll('.list .button').length"); states != "replaced,handled" || buttons > 0 {
		t.Errorf("the page shows the states %q and %d buttons, want the letter, its message, and no undo", states, buttons)
	}
}

// The command's times select what the preview has shown, although the form had an age and no end.
func TestBrowserEquivalentCommand(t *testing.T) {
	level.Long(t, "starts a browser")
	box := uitest.NewBox(t, 2)
	publish := func() {
		uitest.Put(t, box, outbox.Message{Topic: "orders", Type: "placed"})
		uitest.Deliver(t, box)
	}
	publish()
	b := browse(t, uitest.NewPage(t, box, ui.Config{Token: uitest.Token}))
	b.open("/replay")
	b.do(chromedp.SendKeys("[name=since]", "1h"+kb.Enter))
	b.reads("Replay 1 message?")
	command := js[string](b, "document.querySelector('.command dd').innerText")
	publish()

	bound := func(flag string) time.Time {
		at, err := time.Parse(time.RFC3339, strings.TrimPrefix(regexp.MustCompile(flag+`\S+`).FindString(command), flag))
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		return at
	}
	if n, err := box.Replayable(t.Context(), outbox.Filter{DoneSince: bound("--since "), DoneUntil: bound("--until ")}, 0); n != 1 || err != nil {
		t.Errorf("%s now selects %d messages (%v), want 1", command, n, err)
	}
}
