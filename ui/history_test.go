package ui_test

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

func TestHistory(t *testing.T) {
	box := uitest.NewBox(t, 2)
	uitest.Publish(t, box, 27, "<b>closed")
	uitest.Put(t, box, message("waiting"))
	cfg := ui.Config{Token: token}
	for path, c := range map[string]client{
		"/history?":            {t, uitest.NewPage(t, box, cfg), "jo"},
		"/outboxes/a/history?": {t, uitest.NewShop(t, cfg, ui.Member{Name: "a", Outbox: box}), "jo"},
	} {
		next := regexp.MustCompile(`rel="next" href="(.*?)"`).FindStringSubmatch(c.get(path + "topic=orders&since=1h"))
		secondPage := strings.TrimPrefix(html.UnescapeString(next[1]), path)
		for query, want := range map[string]int{
			"": 25, "payload=1": 25, secondPage: 2, "topic=payments": 1, "type=taken": 1, "failed=1": 1, "error=%3Cb%3Eclosed": 1, "until=1h": 0,
		} {
			text := c.get(path + query)
			if got := statesOn(text); len(got) != want {
				t.Errorf("%s lists %v, want %d messages", query, got, want)
			}
			if strings.Contains(text, uitest.Secret) || strings.Contains(text, "<b>closed") {
				t.Errorf("%s shows content, or an error as HTML", query)
			}
		}
		for _, query := range []string{"after=7", "since=yesterday", "failed=no", secondPage + "&type=other"} {
			if status, _, _ := c.ask("GET", path+query, ""); status != http.StatusBadRequest {
				t.Errorf("%s has the status %d, want 400", query, status)
			}
		}
	}
}

func TestEarlierFailureIsNoReason(t *testing.T) {
	box := uitest.NewBox(t, 2)
	uitest.Publish(t, box, 1, "connection refused")
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	for _, path := range []string{"/history", "/find?key=order-42"} {
		text := c.get(path)
		if strings.Count(text, "An earlier attempt failed") != 1 || !strings.Contains(text, "An earlier attempt failed: connection refused") {
			t.Errorf("%s does not mark exactly one error as an earlier attempt's:\n%s", path, text)
		}
	}
}
