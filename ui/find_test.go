package ui_test

import (
	"bytes"
	"errors"
	"fmt"
	"html"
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

var rowState = regexp.MustCompile(`<td class="state"><span class="badge (\w+)`)

// statesOn returns the state of each message on a page.
func statesOn(text string) (states []string) {
	for _, m := range rowState.FindAllStringSubmatch(text, -1) {
		states = append(states, m[1])
	}
	return states
}

func TestFindKey(t *testing.T) {
	const key = ` 42%' OR "1"="1" <b>&key=x`
	m := message(key)
	later := m
	later.Delay = time.Hour
	stuck, fine := uitest.NewBox(t, 2), uitest.NewBox(t, 2)
	uitest.Put(t, stuck, m, message(strings.TrimSpace(key)), outbox.Message{Topic: "t", Type: "t", EmptyKey: true})
	uitest.Drain(t, stuck, func(relay.Message) error { return nil })
	uitest.Put(t, stuck, m, m, later)
	uitest.Drain(t, stuck, uitest.Refuse("no"))
	uitest.Put(t, fine, m)
	var log bytes.Buffer
	cfg := ui.Config{Token: token, Log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	one := client{t, uitest.NewPage(t, stuck, cfg), "jo"}
	many := client{t, uitest.NewShop(t, cfg, ui.Member{Name: "a", Outbox: fine}, ui.Member{Name: "b", Outbox: stuck}, ui.Member{Name: "c", Err: errors.New("refused")}), "jo"}
	query := "?key=" + url.QueryEscape(key)
	for _, c := range []struct {
		client
		path, want string
	}{
		{one, "/find" + query, "published dead held scheduled"},
		{one, "/find?emptykey=1", "published"},
		{one, "/find?key=42", ""},
		{one, "/find", ""},
		{many, "/find" + query, "published dead held scheduled ready"},
		{many, "/outboxes/a/find" + query, "ready"},
	} {
		text := c.get(c.path)
		if got := strings.Join(statesOn(text), " "); got != c.want || strings.Contains(text, "<b>") {
			t.Errorf("%s shows %q, want %q:\n%s", c.path, got, c.want, text)
		}
	}
	many.sees(many.get("/find"+query), "Found in 2 of 2 outboxes", "1 outbox could not be searched", `href="/outboxes/b/act/requeue?id=`)

	_ = stuck.DB().Close()
	if status, _, text := one.ask(http.MethodGet, "/find"+query, ""); status != http.StatusServiceUnavailable || strings.Contains(text, "Not found") {
		t.Errorf("a search without a database returned status %d, want 503 and no claim that nothing was found:\n%s", status, text)
	}
	many.sees(many.get("/find"+query), "2 outboxes could not be searched")
	if strings.Contains(log.String(), "42%") {
		t.Errorf("the log contains the key that was searched for:\n%s", &log)
	}
}

func TestFindLongKey(t *testing.T) {
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, slices.Repeat([]outbox.Message{message("k")}, 205)...)
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	c.sees(c.get("/find?key=k"), "has 205 messages", "the latest 200", `href="/parked?key=k"`)
}

var nextPage = regexp.MustCompile(`<a rel="next" href="([^"]+)"`)

// Dead messages come first, though they were parked last.
func TestDeadComeFirst(t *testing.T) {
	box := uitest.NewBox(t, 1)
	later := message("later")
	later.Delay = time.Hour
	uitest.Put(t, box, append(slices.Repeat([]outbox.Message{message("busy")}, 31), later)...)
	uitest.Drain(t, box, func(relay.Message) error { return errors.New("busy") })
	for i := range 30 {
		uitest.Put(t, box, message(fmt.Sprint("k", i)))
	}
	uitest.Drain(t, box, func(m relay.Message) error {
		return relay.Permanent(errors.New("refused " + strings.Repeat("x", int(m.Seq%2))))
	})
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	dead, held := strings.Repeat("dead ", 30), strings.Repeat("held ", 30)
	for query, want := range map[string]string{"": dead + "retry " + held + "scheduled ", "state=held&state=dead": dead + held, "state=held": held} {
		var all string
		for path := "/parked?" + query; path != "" && len(all) < 1<<20; {
			text := c.get(path)
			all, path = all+text, ""
			if m := nextPage.FindStringSubmatch(text); m != nil {
				path = html.UnescapeString(m[1])
			}
		}
		if got := strings.Join(statesOn(all), " ") + " "; got != want {
			t.Errorf("the query %q lists the states %s, want %s", query, got, want)
		}
		if n := strings.Count(all, "act/requeue?id="); n != strings.Count(want, "dead") {
			t.Errorf("the query %q shows %d requeue buttons, want one per dead message", query, n)
		}
	}
	button := regexp.MustCompile(`act/discard\?(id=[^"]+)`).FindStringSubmatch(c.get("/parked"))
	_, text := c.order("discard", html.UnescapeString(button[1]))
	c.sees(text, "Discard 1 message?")
	if text := (client{t, uitest.NewPage(t, box, ui.Config{}), ""}).get("/parked"); strings.Contains(text, "act/") {
		t.Errorf("a read-only page has buttons:\n%s", text)
	}
}

func TestErasedMessage(t *testing.T) {
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, message("k"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	if _, err := box.Erase(t.Context(), "k"); err != nil {
		t.Fatal(err)
	}
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	for _, path := range []string{"/find?key=k", "/parked", "/parked/1"} {
		text := c.get(path)
		c.sees(text, "erased", "act/discard?id=")
		c.misses(text, "act/requeue?id=", "not a JSON object")
	}
}

func TestDiscardReady(t *testing.T) {
	box := uitest.NewBox(t, 2)
	id := uitest.Put(t, box, message("k"), message("k"))[0].String()
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	for _, path := range []string{"/find?key=k", "/parked?id=" + id} {
		text := c.get(path)
		c.sees(text, "/act/discard?id="+id+"&amp;state=ready")
		c.misses(text, "act/requeue")
	}
	if status, _, _ := c.ask(http.MethodGet, "/act/requeue?state=ready", ""); status != http.StatusBadRequest {
		t.Errorf("a requeue of ready messages has status %d, want 400", status)
	}
	order, text := c.order("discard", "id="+id+"&state=ready")
	c.sees(text, "Discard 1 message?", "--state ready", `href="/find?id=`+id)
	c.confirm("discard", order, "poison")
	c.sees(c.get("/audit"), "poison", "--state ready")
	if s, err := box.Stats(t.Context()); err != nil || s.Ready != 1 {
		t.Errorf("%d messages are ready (error %v), want 1", s.Ready, err)
	}
}
