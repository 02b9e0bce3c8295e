package ui_test

import (
	"net/http"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

func TestErrorKeepsTheForm(t *testing.T) {
	c := client{t, uitest.NewShop(t, ui.Config{Token: token}, ui.Member{Name: "a", Outbox: uitest.NewBox(t, 1)}), "jo"}
	const root = "/outboxes/a/"
	for path, want := range map[string][]string{
		root + "parked?topic=t&state=held&older=soon": {`action="` + root + `parked"`, `name="topic" value="t"`, `value="held" checked`, `value="soon"`},
		root + "history?since=soon&failed=1":          {`action="` + root + `history"`, `value="soon"`, `name="failed" value="1" checked`},
		root + "act/replay?all=1&limit=x&key=a%0Ab":   {`action="` + root + `act/replay"`, `name="all" value="1" checked`, `value="x"`, `value="a‹LF›b"`},
		root + "act/undo?until=x&reorder=1":           {`action="` + root + `act/undo"`, `name="reorder" value="1" checked`},
		root + "act/pause?type=t&for=ever":            {`action="` + root + `act/pause"`, `name="type" value="t"`, `value="ever"`},
		root + "act/pace?all=1&rate=fast":             {`action="` + root + `act/pace"`, `value="fast"`},
		root + "act/resume?topic=t&rate=fast":         {`action="` + root + `act/resume"`, `value="fast"`},
		root + "act/expire?after=10m":                 {`action="` + root + `act/expire"`, `value="10m"`},
		"/find?id=%3Cb%3E":                            {`action="/find"`, `value="&lt;b&gt;"`},
	} {
		status, _, text := c.ask(http.MethodGet, path, "")
		if status != http.StatusBadRequest {
			t.Errorf("%s: status %d, want 400", path, status)
		}
		c.sees(text, want...)
	}
}

func TestCancelReturnsToTheList(t *testing.T) {
	box, id := uitest.StuckBox(t)
	c := client{t, uitest.NewShop(t, ui.Config{Token: token}, ui.Member{Name: "a", Outbox: box}), "jo"}
	fallback := "/outboxes/a/parked?id=" + id.String()
	for from, want := range map[string]string{
		"http://localhost/outboxes/a/parked?topic=orders&after=0": "/outboxes/a/parked?topic=orders&after=0",
		"http://localhost/outboxes/a/parked/1":                    "/outboxes/a/parked/1",
		"http://localhost/find?key=k":                             "/find?key=k",
		"http://localhost//elsewhere.example/find":                fallback,
		"http://localhost/outboxes/a/audit":                       fallback,
		"":                                                        fallback,
	} {
		_, _, text := c.ask(http.MethodGet, "/outboxes/a/act/requeue?id="+id.String(), "", func(r *http.Request) { r.Header.Set("Referer", from) })
		if got := c.link(text, "Cancel"); got != want {
			t.Errorf("from %q, Cancel leads to %s, want %s", from, got, want)
		}
	}
}
