package ui_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

// A heldAction is a confirmed discard of 600 messages, which waits for the database's lock. Its client has left.
type heldAction struct {
	client
	box     *outbox.Outbox
	server  *httptest.Server
	name    string // of the order
	release func() error
}

func holdAction(t *testing.T) heldAction {
	t.Helper()
	a := heldAction{box: uitest.NewBox(t, 4)}
	uitest.Kill(t, a.box, slices.Repeat([]string{"no"}, 600)...)
	a.client = client{t, uitest.NewPage(t, a.box, ui.Config{Token: token}), "jo"}
	a.name, _ = a.order("discard", "all=1")
	tx, err := a.box.DB().BeginTx(t.Context(), nil)
	if err == nil {
		_, err = tx.ExecContext(t.Context(), "CREATE TABLE held (a)")
	}
	if err != nil {
		t.Fatal(err)
	}
	a.release = tx.Rollback

	left := make(chan struct{})
	a.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		context.AfterFunc(r.Context(), func() { close(left) })
		a.page.ServeHTTP(w, r)
	}))
	t.Cleanup(a.server.Close)
	form := url.Values{"order": {a.name}, "why": {"wrong"}}.Encode()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, a.server.URL+"/act/discard", strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("jo", token)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := a.server.Client().Transport.RoundTrip(r) // the answer comes while the lock is held
	if err != nil {
		t.Fatal(err)
	}
	if _ = answer.Body.Close(); answer.Header.Get("Location") != a.path() {
		t.Fatalf("the answer is %s, and leads to %q", answer.Status, answer.Header.Get("Location"))
	}
	<-left
	return a
}

func (a heldAction) path() string { return "/act/discard/" + a.name }

func TestActionOutlivesItsRequest(t *testing.T) {
	t.Parallel()
	a := holdAction(t)
	for range ui.MaxPending + 1 { // they push out no running action
		a.get("/act/requeue?all=1&limit=1")
	}
	_, header, text := a.confirm("discard", a.name, "a second click")
	if a.sees(text, "under way", "discarded 0 of 600 messages so far"); header.Get("Refresh") == "" {
		t.Error("the progress does not refresh")
	}
	if err := errors.Join(a.release(), a.server.Config.Shutdown(t.Context())); err != nil { // it waits for the action
		t.Fatal(err)
	}
	a.sees(a.get(a.path()), "Done: discarded 600 messages", ">wrong<")
	list, err := a.box.Audit(t.Context(), 0, 9)
	if err != nil || len(list) != 1 || list[0].Changed != 600 || dead(t, a.box) != 0 {
		t.Errorf("the audit has %+v (%v) and %d messages are dead, want one discard of all", list, err, dead(t, a.box))
	}
	if status, _, _ := (client{t, a.page, "ann"}).ask(http.MethodGet, a.path(), ""); status != http.StatusConflict {
		t.Errorf("another operator got status %d, want 409", status)
	}
}

func TestActionCanBeStopped(t *testing.T) {
	t.Parallel()
	a := holdAction(t)
	a.ask(http.MethodPost, a.path(), "")
	if err := a.release(); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the action to stop", func() bool {
		_, _, text := a.ask(http.MethodGet, a.path(), "")
		return strings.Contains(text, "The action was stopped")
	})
	if n := dead(t, a.box); n != 600 {
		t.Errorf("%d messages are dead, want all 600", n)
	}
}

func TestResultIsTheActionsOwn(t *testing.T) {
	box, _ := uitest.StuckBox(t)
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	late, _ := c.order("requeue", "all=1")
	first, _ := c.order("discard", "all=1")
	c.confirm("discard", first, "why")
	_, _, text := c.confirm("requeue", late, "why")
	c.sees(text, "Nothing was changed")
	c.misses(text, `class="fine"`)
	c.sees(c.get("/act/discard/"+first), "Done: discarded 1 message")

	for range ui.MaxResults - 1 {
		c.does("pause", "topic=t")
	}
	c.get("/act/discard/" + first)
	if status, _, _ := c.ask(http.MethodGet, "/act/requeue/"+late, ""); status != http.StatusConflict {
		t.Errorf("the oldest result has status %d, want 409", status)
	}
}
