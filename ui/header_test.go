package ui_test

import (
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

// tenant needs escaping in a query, a page and a shell.
const tenant = `a&b=c 'd' <e>+`

// An operator lists, discards, undoes, requeues and replays the messages of one tenant, and changes no others.
func TestHeaderSelectsOneTenant(t *testing.T) {
	const n = 27 // more than a page
	cfg := ui.Config{Token: token}
	for root, pageOf := range map[string]func(*outbox.Outbox) http.Handler{
		"/": func(box *outbox.Outbox) http.Handler { return uitest.NewPage(t, box, cfg) },
		"/outboxes/a/": func(box *outbox.Outbox) http.Handler {
			return uitest.NewShop(t, cfg, ui.Member{Name: "a", Outbox: box})
		},
	} {
		box := uitest.NewBox(t, 2)
		var messages []outbox.Message
		for _, name := range []string{tenant, "a", strings.ToUpper(tenant)} {
			messages = append(messages, outbox.Message{Topic: "orders", Type: "placed", Payload: []byte(name), Headers: map[string]string{"tenant": name}})
		}
		uitest.Put(t, box, slices.Repeat(messages, n)...)
		uitest.Drain(t, box, uitest.Refuse("no"))
		c := client{t, pageOf(box), "jo"}
		query := url.Values{"header": {"tenant=" + tenant}}.Encode()
		input := `name="header" value="` + html.EscapeString("tenant="+tenant) + `"`
		flag := html.EscapeString(`--header tenant='a&b=c '\''d'\'' <e>`)
		act := func(action, path string) {
			t.Helper()
			text := c.get(path)
			c.sees(text, "27 messages, and no others", flag)
			c.sees(c.get(c.link(text, "Cancel")), input)
			c.posts(root+"act/"+action, "why=test&order="+orderField.FindStringSubmatch(text)[1], http.StatusOK)
		}
		delivers := func(what string) {
			t.Helper()
			if got := uitest.Deliver(t, box); !slices.Equal(got, slices.Repeat([]string{tenant}, n)) {
				t.Errorf("%s: after %s, the relay delivers %q, want the %d of one tenant", root, what, got, n)
			}
		}

		c.selects(root+"parked?"+query, n)
		c.selects(c.link(c.get(root+"parked"), "81")+"&"+query, n) // a group of reasons, narrowed
		list := c.get(root + "parked?" + query)
		c.misses(list, "h-why") // the groups count all tenants
		c.sees(c.get(c.link(c.get(c.link(list, "Next page")), "First page")), input)

		act("discard", c.link(list, "Discard "))
		if got := dead(t, box); got != 2*n {
			t.Errorf("%s: %d messages are dead after the discard, want %d", root, got, 2*n)
		}
		if _, err := box.Discard(t.Context(), outbox.Filter{Headers: map[string]string{"tenant": "a"}}, 0); err != nil {
			t.Fatal(err)
		}
		act("undo", c.link(c.get(root+"act/replay?state=discarded&"+query), "Undo instead"))
		uitest.Drain(t, box, uitest.Refuse("no"))
		act("requeue", c.link(c.get(root+"parked?"+query), "Requeue "))
		delivers("the requeue")

		uitest.Put(t, box, messages[1:]...)
		uitest.Deliver(t, box)
		history := c.get(root + "history?" + query)
		c.sees(history, input, flag)
		if got := len(statesOn(history)) + len(statesOn(c.get(c.link(history, "Next page")))); got != n {
			t.Errorf("%s: the history lists %d messages, want %d", root, got, n)
		}
		act("replay", root+"act/replay?"+query)
		delivers("the replay")

		audit := c.get(root + "audit")
		c.sees(audit, "--header tenant=")
		c.misses(audit, "b=c")
	}
}

func TestMalformedHeaderIsRefused(t *testing.T) {
	box, _ := uitest.StuckBox(t)
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	refuses := func(path, want string) {
		t.Helper()
		if status, _, text := c.ask(http.MethodGet, path, ""); status != http.StatusBadRequest || !strings.Contains(text, want) {
			t.Errorf("%s: status %d, want 400 and %q:\n%s", path, status, want, text)
		}
	}
	for _, page := range []string{"parked?", "history?", "act/requeue?all=1&", "act/discard?state=dead&", "act/undo?all=1&", "act/replay?all=1&"} {
		for value, want := range map[string]string{
			"acme": "is not NAME=VALUE", "+": "is not NAME=VALUE", "tenant:+acme": "is not NAME=VALUE", "%3Dacme": "has no name", "tenant%3D": "empty value",
			"tenant+%3D+acme": "invalid name", "tenant%3Da%0Ab": "invalid value", "tenant%3Da&header=tenant%3Db": "is repeated",
		} {
			refuses("/"+page+"header="+value, want)
		}
	}
	for _, page := range []string{"find?key=k", "act/pause?all=1"} {
		refuses("/"+page+"&header=tenant%3Dacme", "does not apply here")
	}
}
