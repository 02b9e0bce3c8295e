package ui_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

// link returns the target of the link whose text begins with label.
func (c client) link(text, label string) string {
	c.Helper()
	m := regexp.MustCompile(`href="([^"]+)"[^>]*>` + regexp.QuoteMeta(label)).FindStringSubmatch(text)
	if m == nil {
		c.Fatalf("the page has no link %q:\n%s", label, text)
	}
	return html.UnescapeString(m[1])
}

// selects checks the number of messages on all pages of a list, and behind its buttons.
func (c client) selects(path string, want int) {
	c.Helper()
	text := c.get(path)
	got := len(statesOn(text))
	for nextPage.MatchString(text) {
		text = c.get(c.link(text, "Next page"))
		got += len(statesOn(text))
	}
	if got != want {
		c.Fatalf("%s lists %d messages, want %d", path, got, want)
	}
	for _, button := range []string{"Requeue ", "Discard "} {
		c.sees(c.get(c.link(text, button)), "<h1>"+button+strconv.Itoa(want)+" message")
	}
}

func TestMisleadingQueryIsRefused(t *testing.T) {
	c := client{t, uitest.NewShop(t, ui.Config{Token: token}, ui.Member{Name: "a", Outbox: uitest.NewBox(t, 1)}), "jo"}
	paths := []string{"/?name=a&name=b", "/?state=ok&state=late"}
	for _, page := range []string{"parked", "act/requeue", "act/discard", "act/undo", "act/replay"} {
		for _, query := range []string{
			"topic=a&topic=b", "key=a&key=b", "type=u", "error=a&error=b", "error=‹U%2B0000›",
			"topic=a;b", "topic=%zz", "id=,", "emptykey=No", "exact=false", "error=%00", "enqueued-since=0s", "enqueued-since=2030-01-31+15:04:05+CST",
		} {
			paths = append(paths, "/outboxes/a/"+page+"?type=t&"+query)
		}
	}
	for _, action := range []string{"requeue", "discard", "replay"} {
		for _, query := range []string{"tpoic=a", "destination=d", "all=0"} {
			paths = append(paths, "/outboxes/a/act/"+action+"?type=t&"+query)
		}
	}
	for _, path := range []string{
		"act/replay?since=2100-01-31T15:04:05Z", "act/replay?since=2020-02-01T00:00:00Z&until=2020-01-01T00:00:00Z",
		"act/discard?all=1&since=1h", "act/requeue?all=1&until=1h", "act/replay?all=1&older=1h",
		"act/undo?reorder=1", "act/undo?all=1&reorder=0", "act/undo?state=expired", "act/discard?all=1&reorder=1",
		"act/discard?all=1&after=3", "find?key=a&key=b",
		"act/pause?topic=a&topic=b", "act/pause?topic=a&key=k", "act/pause?topic=a&off=1", "act/pace?topic=a&rate=5&off=1",
	} {
		paths = append(paths, "/outboxes/a/"+path)
	}
	for _, path := range paths {
		if status, _, _ := c.ask(http.MethodGet, path, ""); status != http.StatusBadRequest {
			t.Errorf("%s: status %d, want 400", path, status)
		}
	}
}

func TestHarmlessQueryIsAccepted(t *testing.T) {
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, message("a"), message("b"), message("c"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewShop(t, ui.Config{Token: token}, ui.Member{Name: "a", Outbox: box}), "jo"}
	for _, extra := range []string{"utm_source=alert", "zoom=50%", "key=a", "emptykey=1", "id=+", "all=1&limit=5"} {
		c.selects("/outboxes/a/parked?key=a&"+extra, 1)
	}
	for path, want := range map[string]string{
		"/?state=ok&state=ok&_=1":                       "All outboxes",
		"/outboxes/a/audit?_=1":                         "Audit",
		"/outboxes/a/find?key=a&state=held&topic=t":     "Found 1 message",
		"/outboxes/a/act/discard?all=True&limit=+":      "Discard 3 messages?",
		"/outboxes/a/act/discard?all=1&limit=2&limit=9": "Discard 2 messages?",
	} {
		c.sees(c.get(path), want)
	}
}

func TestListAndButtonsShareTheSearch(t *testing.T) {
	box := uitest.NewBox(t, 2)
	old := uitest.Kill(t, box, "no route", "No route", "100% full", "")
	execute(t, box, "UPDATE outbox_parked SET created_at = created_at - 86400000000")
	execute(t, box, "UPDATE outbox_parked SET reason = NULL WHERE ifnull(length(payload), 0) = 0")
	uitest.Kill(t, box, slices.Repeat([]string{"no route to it", "busy"}, 30)...)
	ready := uitest.Put(t, box, message("k"))[0]
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	deploy := time.Now().Add(-20 * time.Hour).In(time.FixedZone("", 9*3600))

	c.selects("/parked?error=no+route", 31)
	c.selects("/parked?error=no+route&exact=1", 1)
	c.selects("/parked?error=&exact=1", 1)
	c.selects("/parked?error=%25", 1)
	c.selects("/parked?error=route&enqueued-since=20h", 30)
	c.selects("/parked?enqueued-since="+url.QueryEscape(deploy.Format("2006-01-02 15:04:05-07")), 60)
	at := url.QueryEscape(deploy.Format("2006-01-02 15:04:05-0700"))
	c.selects("/parked?older="+at, 4)
	for _, shown := range []string{"", " UTC", "\t"} { // as the page's columns have it
		c.selects("/parked?older="+url.QueryEscape(deploy.UTC().Format(time.DateTime)+shown), 4)
	}
	c.sees(c.get("/act/discard?state=dead&state=shelved"), "leaves out ready messages")
	c.selects("/parked?id="+old[0].String()+"&id="+old[1].String()+"&id="+ready.String(), 2)
	c.sees(c.get(c.link(c.get("/parked?key=k&topic=other"), "This key")), "Found 1 message")

	c.does("discard", "all=1")
	execute(t, box, "UPDATE outbox_done SET done_at = created_at")
	c.sees(c.get("/act/replay?state=discarded&since="+at), "Replay 60 messages?")
	c.sees(c.get("/act/replay?state=discarded&until="+at), "Replay 4 messages?")
}

func TestReasonLinksSelectTheirGroups(t *testing.T) {
	box := uitest.NewBox(t, 2)
	long := strings.Repeat("ä", 900)
	var reasons []string
	for i, reason := range []string{"bad", "bad currency", "a\r\nb\n&c=#", long + "x", long + long} {
		reasons = append(reasons, slices.Repeat([]string{reason}, i+1)...)
	}
	for i := range 6 {
		reasons = append(reasons, "order "+strconv.Itoa(i)+" is unknown")
	}
	for i := range 7 { // each part of these also occurs in another group
		reasons = append(reasons, "bad "+strconv.Itoa(i))
	}
	uitest.Kill(t, box, reasons...)
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	text := c.get("/parked")
	for n := 1; n <= 6; n++ {
		c.selects(c.link(text, strconv.Itoa(n)+"</a>"), n)
	}
	c.sees(text, `"Messages" class="n">7</td>`)

	uitest.Kill(t, box, slices.Repeat([]string{"bad", "bad", "order 1", "order 2"}, 250)...)
	c.sees(c.get("/parked"), ">500&#43;</a>", ">500&#43;</td>")
}

func TestButtonsSayThatTheySpareTheLiving(t *testing.T) {
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, message("k"), message("k"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	c.sees(c.get(c.link(c.get("/parked?key=k"), "Discard the dead that match")), "Discard 1 message?")

	stale := c.link(c.get("/parked/1"), "Discard")
	if _, err := box.Requeue(t.Context(), outbox.Filter{All: true}, 0); err != nil {
		t.Fatal(err)
	}
	c.sees(c.get(stale), "nothing matches")
}
