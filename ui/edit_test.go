package ui_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/ui"
)

const editPath = "/parked/1/edit"

var editing = ui.Config{Token: token, AllowEdit: true}

// editor returns a page with one dead message.
func editor(t *testing.T, cfg ui.Config, payload string) (client, *outbox.Outbox) {
	t.Helper()
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, outbox.Message{Topic: "orders", Key: "k", Type: "placed", Payload: []byte(payload)})
	uitest.Drain(t, box, uitest.Refuse("no"))
	return client{t, uitest.NewPage(t, box, cfg), "jo"}, box
}

var hiddenField = regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`)

// draft opens the form at path, and returns it filled in.
func (c client) draft(path, payload string) string {
	c.Helper()
	form := url.Values{"payload": {payload}}
	for _, m := range hiddenField.FindAllStringSubmatch(c.get(path), -1) {
		form.Set(m[1], m[2])
	}
	return form.Encode()
}

// posts sends a form, checks the status, and returns the page.
func (c client) posts(path, form string, want int, edit ...func(*http.Request)) string {
	c.Helper()
	status, _, text := c.ask(http.MethodPost, path, form, edit...)
	if status != want {
		c.Fatalf("POST %s: status %d, want %d\n%.3000s", path, status, want, text)
	}
	return text
}

// review sends a draft, and returns the form that confirms it.
func (c client) review(draft string) string {
	c.Helper()
	return "why=typo&order=" + orderField.FindStringSubmatch(c.posts(editPath, draft, http.StatusOK))[1]
}

func TestEdit(t *testing.T) {
	for _, p := range []struct{ old, sent, want string }{
		{"\nvisa\n", "\r\namex\r\n", "\namex\n"},
		{"visa\r\n", "amex\r\n\r\n", "amex\r\n\r\n"},
		{"", " amex ", " amex "},
		{"visa", strings.Repeat("\r\n", 64<<10), strings.Repeat("\n", 64<<10)},
	} {
		var log bytes.Buffer
		cfg := editing
		cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		c, box := editor(t, cfg, p.old)
		form := c.review(c.draft(c.link(c.get("/parked/1?payload=1"), "Edit and retry"), p.sent))
		c.posts("/act/edit", form, http.StatusOK)
		if got := uitest.Deliver(t, box); !slices.Equal(got, []string{p.want}) {
			t.Errorf("delivered %.40q, want %.40q", got, p.want)
		}
		audit := c.get("/audit")
		c.sees(audit, "typo", fmt.Sprintf("%x", sha256.Sum256([]byte(p.old))), fmt.Sprintf("%x", sha256.Sum256([]byte(p.want))))
		c.misses(audit+log.String(), "visa", "amex")
	}
}

func TestEditIsGuarded(t *testing.T) {
	c, box := editor(t, editing, "visa")
	c.misses(c.get("/parked/1"), "/edit")
	draft := c.draft(editPath, "amex")
	form := c.review(draft)
	for _, cfg := range []ui.Config{{}, {Token: token}} {
		off := client{t, uitest.NewPage(t, box, cfg), "jo"}
		off.misses(off.get("/parked/1?payload=1"), "/edit", "--payload-file")
		off.posts(editPath, draft, http.StatusForbidden)
	}
	for path, body := range map[string]string{editPath: draft, "/act/edit": form} {
		c.posts(path, body, http.StatusForbidden, func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") })
		client{t, c.page, ""}.posts(path, body, http.StatusUnauthorized)
	}
	client{t, c.page, "ann"}.posts("/act/edit", form, http.StatusConflict)
	c.posts("/act/requeue", form, http.StatusConflict)
	c.sees(c.posts("/act/edit", strings.Replace(form, "typo", "", 1), http.StatusUnprocessableEntity), "Say why", "amex")
	if dead(t, box) != 1 {
		t.Error("a refused edit requeued the message")
	}
}

func TestEditRefusesWhatAFormWouldDamage(t *testing.T) {
	for _, payload := range []string{"\xff", "a\x00", "a\rb", "a\r\nb\n", strings.Repeat("x", 64<<10+1), "erased"} {
		c, box := editor(t, editing, payload)
		if payload != "erased" {
			c.sees(c.get("/parked/1?payload=1"), "--payload-file")
		} else if _, err := box.Erase(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		c.misses(c.get("/parked/1?payload=1"), "/edit")
		c.posts(editPath, "payload=x", http.StatusConflict)
	}
}

func TestEditRefusesBadPayloads(t *testing.T) {
	c, box := editor(t, editing, "{}")
	for _, payload := range []string{"", "{}", "{oops", strings.Repeat("1", 64<<10+1)} {
		c.sees(c.posts(editPath, c.draft(editPath, payload), http.StatusUnprocessableEntity), `role="alert"`, "\n"+payload+"</textarea>")
	}
	for _, form := range []string{"payload=1", c.draft(editPath, "1") + "&payload=2", c.draft(editPath, "\xff"), c.draft(editPath, strings.Repeat("1", 1<<20))} {
		c.posts(editPath, form, http.StatusBadRequest)
	}
	c.page = uitest.NewShop(t, editing, ui.Member{Name: "a", Outbox: rebound(t, box, outbox.Config{Limits: outbox.Limits{Payload: 3}})})
	const path = "/outboxes/a" + editPath
	c.sees(c.posts(path, c.draft(path, "1234"), http.StatusUnprocessableEntity), "the limit is 3")
}

func TestStaleEditChangesNothing(t *testing.T) {
	c, box := editor(t, editing, "visa")
	draft := c.draft(editPath, "stale")
	first := c.review(draft)
	second := c.review(draft)

	c.posts("/act/edit", c.review(c.draft(editPath, "amex")), http.StatusOK)
	c.sees(c.posts(editPath, draft, http.StatusConflict), "stale</textarea>")
	c.sees(c.posts("/act/edit", first, http.StatusConflict), "not dead", "stale</textarea>")

	uitest.Drain(t, box, uitest.Refuse("no"))
	c.sees(c.posts(editPath, draft, http.StatusUnprocessableEntity), "has changed")
	c.sees(c.posts("/act/edit", second, http.StatusUnprocessableEntity), "has changed")
	c.sees(c.get("/parked/1?payload=1"), "amex", "badge dead")
}

// firstIn returns the first parked message in a state.
func firstIn(t *testing.T, box *outbox.Outbox, state string) outbox.Parked {
	t.Helper()
	list, err := box.Parked(t.Context(), outbox.Filter{States: []string{state}}, 0, 1)
	if len(list) == 0 {
		t.Fatalf("no message is %s (error: %v)", state, err)
	}
	return list[0]
}

func TestEditKeepsStateAndTime(t *testing.T) {
	_, box := editor(t, editing, "visa")
	reminder := message("later")
	reminder.Delay = 72 * time.Hour
	uitest.Put(t, box, message("k"), reminder)
	uitest.Deliver(t, box)
	uitest.Control(t, box, nil)
	// The shop has to correct the number of lanes.
	c := client{t, uitest.NewShop(t, editing, ui.Member{Name: "a", Outbox: rebound(t, box, outbox.Config{})}), "jo"}
	for _, state := range []string{outbox.Held, outbox.Shelved, outbox.Scheduled} {
		path := c.link(c.get(fmt.Sprintf("/outboxes/a/parked/%d?payload=1", firstIn(t, box, state).Pos)), "Edit…")
		text := c.posts(path, c.draft(path, "42"), http.StatusOK)
		c.sees(text, "Edit 1 message?", "same state and due time", "outbox edit --outbox a --id ")
		c.misses(text, "requeued", "earlier try")
		c.posts("/outboxes/a/act/edit", "why=typo&order="+orderField.FindStringSubmatch(text)[1], http.StatusOK)
		if got := firstIn(t, box, state).Payload; string(got) != "42" {
			t.Errorf("the %s message has the payload %q, want 42", state, got)
		}
	}
	c.sees(c.get("/outboxes/a/parked?state=scheduled"), "in 2 d 23 h")
	const path = "/outboxes/a" + editPath
	c.sees(c.posts(path, c.draft(path, "amex"), http.StatusOK), "Edit and retry 1 message?", "is requeued", "earlier try")
}

func TestEditOfRetryNeedsPause(t *testing.T) {
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, message("k"))
	uitest.Drain(t, box, func(relay.Message) error { return errors.New("timeout") })
	c := client{t, uitest.NewPage(t, box, editing), "jo"}
	draft := c.draft(editPath, "42")
	c.sees(c.posts(editPath, draft, http.StatusConflict), "outbox pause --topic orders", "pause it in a new tab", "\n42</textarea>")

	c.does("pause", "topic=orders")
	c.sees(c.posts(editPath, draft, http.StatusOK), "earlier try", "same state and due time")
	form := c.review(draft)
	c.does("resume", "topic=orders")
	c.sees(c.posts("/act/edit", form, http.StatusConflict), "not dead or paused", "\n42</textarea>")

	c.does("pause", "topic=orders")
	c.posts("/act/edit", c.review(draft), http.StatusOK)
	if m := firstIn(t, box, outbox.Retry); string(m.Payload) != "42" || m.Attempts != 1 {
		t.Errorf("the retry has the payload %q and %d attempts, want 42 and 1", m.Payload, m.Attempts)
	}
}

func TestEditOfGoneMessageKeepsText(t *testing.T) {
	c, _ := editor(t, editing, "visa")
	draft := c.draft(editPath, "amex")
	c.does("discard", "all=1")
	c.sees(c.posts(editPath, draft, http.StatusConflict), "copy your text", "\namex</textarea>")
	c.sees(c.posts(editPath, "payload=x", http.StatusNotFound), "not parked")
}

func TestEditWarnsOfAnEarlierEdit(t *testing.T) {
	c, box := editor(t, editing, "7000")
	c.misses(c.posts(editPath, c.draft(editPath, "700"), http.StatusOK), "earlier edit")
	c.posts("/act/edit", c.review(c.draft(editPath, "700")), http.StatusOK)
	uitest.Drain(t, box, uitest.Refuse("no"))
	c.sees(c.posts(editPath, c.draft(editPath, "70"), http.StatusOK), "1 message that an earlier edit")
}
