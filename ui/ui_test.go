package ui_test

import (
	"bytes"
	"context"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/ui"
)

type settled = dialect.Settled

const token = uitest.Token

// client sends requests to a page as one user.
type client struct {
	*testing.T
	page http.Handler
	who  string
}

// ask sends a request, follows a redirect, and returns the response. The edit functions may change the request first.
func (c client) ask(method, path, body string, edit ...func(*http.Request)) (status int, header http.Header, text string) {
	c.Helper()
	r := httptest.NewRequestWithContext(c.Context(), method, "http://127.0.0.1:8464"+path, strings.NewReader(body))
	if c.who != "" {
		r.SetBasicAuth(c.who, token)
	}
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", "same-origin")
	}
	for _, e := range edit {
		e(r)
	}
	w := httptest.NewRecorder()
	c.page.ServeHTTP(w, r)
	if w.Code == http.StatusSeeOther {
		return c.ask(http.MethodGet, w.Header().Get("Location"), "")
	}
	content, err := io.ReadAll(w.Result().Body)
	if err != nil {
		c.Fatal(err)
	}
	return w.Code, w.Header(), string(content)
}

// get returns a page's text, and fails the test if the request fails.
func (c client) get(path string) string {
	c.Helper()
	status, _, text := c.ask(http.MethodGet, path, "")
	if status != http.StatusOK {
		c.Fatalf("GET %s: status %d, want 200\n%s", path, status, text)
	}
	return text
}

var orderField = regexp.MustCompile(`name="order" value="([^"]+)"`)

// order requests an action and returns the name of the pending order.
func (c client) order(action, selection string) (name, text string) {
	c.Helper()
	text = c.get("/act/" + action + "?" + selection)
	m := orderField.FindStringSubmatch(text)
	if m == nil {
		c.Fatalf("the page has no form to confirm the action:\n%s", text)
	}
	return m[1], text
}

// confirm sends the form.
func (c client) confirm(action, order, why string, edit ...func(*http.Request)) (int, http.Header, string) {
	c.Helper()
	return c.ask(http.MethodPost, "/act/"+action, url.Values{"order": {order}, "why": {why}}.Encode(), edit...)
}

func dead(t *testing.T, box *outbox.Outbox) int64 {
	t.Helper()
	s, err := box.Stats(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s.Dead
}

func message(key string) outbox.Message {
	return outbox.Message{Topic: "orders", Key: key, Type: "placed", Payload: []byte(`{"card":"visa"}`)}
}

func TestNewRefuses(t *testing.T) {
	box := uitest.NewBox(t, 2)
	for name, c := range map[string]struct {
		cfg  ui.Config
		want string
	}{
		"Path":      {ui.Config{Path: "/x"}, "Config.Path must begin and end with a slash"},
		"Pattern":   {ui.Config{Path: "/{x}/"}, "plain characters"},
		"Token":     {ui.Config{Token: "short"}, "at least 16"},
		"Password":  {ui.Config{User: "a", Password: "short"}, "at least 12"},
		"UserAlone": {ui.Config{User: "a"}, "go together"},
		"Colon":     {ui.Config{User: "a:b", Password: token}, "colon"},
		"Host":      {ui.Config{Hosts: []string{"https://x"}}, "Config.Hosts"},
		"Edit":      {ui.Config{AllowEdit: true, ExternalLogin: true}, "needs a login"},
		"Sample":    {ui.Config{Sample: -1}, "Config.Sample must be positive"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := ui.New(box, c.cfg)
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "short") {
				t.Errorf("New: %v, want an error that says %q and no secret", err, c.want)
			}
		})
	}
	if _, err := ui.New(nil, ui.Config{}); err == nil {
		t.Error("New accepted a nil outbox")
	}
}

func TestLoginIsRequired(t *testing.T) {
	box := uitest.NewBox(t, 2)
	for name, open := range map[string]func(ui.Config) (http.Handler, error){
		"New": func(cfg ui.Config) (http.Handler, error) { return ui.New(box, cfg) },
		"NewShop": func(cfg ui.Config) (http.Handler, error) {
			return ui.NewShop(func(context.Context) []ui.Member { return []ui.Member{{Name: "a", Outbox: box}} }, cfg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := open(ui.Config{}); err == nil || !strings.Contains(err.Error(), "Config.Token") || !strings.Contains(err.Error(), "Config.ExternalLogin") {
				t.Errorf("without a login: got %v, want an error that names both remedies", err)
			}
			for _, c := range []struct {
				cfg  ui.Config
				want int // the answer to a request without credentials
			}{
				{ui.Config{Token: token}, http.StatusUnauthorized},
				{ui.Config{User: "jo", Password: token}, http.StatusUnauthorized},
				{ui.Config{Token: token, ExternalLogin: true}, http.StatusUnauthorized},
				{ui.Config{ExternalLogin: true}, http.StatusOK},
			} {
				page, err := open(c.cfg)
				if err != nil {
					t.Fatal(err)
				}
				answer := httptest.NewRecorder()
				page.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/", nil))
				if answer.Code != c.want {
					t.Errorf("%+v: the answer is %d, want %d", c.cfg, answer.Code, c.want)
				}
			}
		})
	}
}

func TestLoopback(t *testing.T) {
	for address, want := range map[string]bool{
		"127.0.0.1:1": true, "127.9.9.9:1": true, "[::1]:1": true, "localhost:1": true, "[::ffff:127.0.0.1]:1": true,
		":1": false, "0.0.0.0:1": false, "[::]:1": false, "10.0.0.1:1": false, "example.org:1": false, "127.0.0.1": false, "localhost.example.org:1": false,
	} {
		if ui.Loopback(address) != want {
			t.Errorf("Loopback(%q) = %t, want %t", address, !want, want)
		}
	}
}

// Every response has the security headers.
func TestHeaders(t *testing.T) {
	box := uitest.NewBox(t, 2)
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	for _, path := range []string{"/", "/parked", "/parked/1", "/audit", "/replay", "/nothing", "/assets/style.css", "/act/requeue?all=1"} {
		for _, who := range []string{"jo", ""} {
			c.who = who
			status, h, _ := c.ask(http.MethodGet, path, "")
			if who == "" && status != http.StatusUnauthorized {
				t.Errorf("%s without credentials: status %d, want 401", path, status)
			}
			policy := h.Get("Content-Security-Policy")
			for _, want := range []string{"default-src 'none'", "script-src 'self'", "style-src 'self'", "form-action 'self'", "base-uri 'none'", "frame-ancestors 'none'"} {
				if !strings.Contains(policy, want) {
					t.Errorf("%s: the policy %q lacks %q", path, policy, want)
				}
			}
			if strings.Contains(policy, "unsafe") || h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Referrer-Policy") != "same-origin" || h.Get("X-Frame-Options") != "DENY" {
				t.Errorf("%s: the security headers are missing or too weak: %v", path, h)
			}
			if kept := h.Get("Cache-Control"); kept != "no-store" && (path != "/assets/style.css" || who == "") {
				t.Errorf("%s: Cache-Control is %q, want no-store", path, kept)
			}
		}
	}
}

// Without credentials the page is read-only.
func TestReadOnly(t *testing.T) {
	box := uitest.NewBox(t, 2)
	uitest.Put(t, box, message("a"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	page := uitest.NewPage(t, box, ui.Config{})
	c := client{t, page, ""}
	if page.Acts() {
		t.Error("the page offers actions, want it read-only")
	}
	for _, path := range []string{"/", "/parked", "/parked/1", "/audit"} {
		if text := c.get(path); strings.Contains(text, "act/") || !strings.Contains(text, "read-only") {
			t.Errorf("%s offers to act, or does not say that it is read-only:\n%s", path, text)
		}
	}
	for _, path := range []string{"/undo", "/act/undo?all=1", "/replay", "/act/requeue?all=1", "/act/discard?all=1", "/act/replay?all=1"} {
		if status, _, _ := c.ask(http.MethodGet, path, ""); status != http.StatusForbidden {
			t.Errorf("%s: status %d, want 403", path, status)
		}
	}
	for _, action := range []string{"requeue", "discard", "undo", "replay"} {
		if status, _, _ := c.confirm(action, "x", "y"); status != http.StatusForbidden {
			t.Errorf("POST %s: status %d, want 403", action, status)
		}
	}
	if n := dead(t, box); n != 1 {
		t.Errorf("%d messages are dead after the refused actions, want 1", n)
	}
}

// Unknown host names are refused.
func TestHost(t *testing.T) {
	box := uitest.NewBox(t, 2)
	c := client{t, uitest.NewPage(t, box, ui.Config{Hosts: []string{"Outbox.Example"}}), ""}
	for host, want := range map[string]int{
		"localhost": 200, "localhost:8464": 200, "127.0.0.1:8464": 200, "[::1]:8464": 200, "10.1.2.3": 200,
		"outbox.example": 200, "OUTBOX.example.:8464": 200,
		"evil.example": 421, "evil.example:8464": 421, "localhost.evil.example": 421, "127.0.0.1.evil.example": 421, "": 421, "a.outbox.example": 421,
	} {
		if status, _, _ := c.ask(http.MethodGet, "/", "", func(r *http.Request) { r.Host = host }); status != want {
			t.Errorf("host %q: status %d, want %d", host, status, want)
		}
	}
}

// Only the configured credentials grant access.
func TestAccess(t *testing.T) {
	box := uitest.NewBox(t, 2)
	const password = "correct horse battery"
	basic := func(user, secret string) func(*http.Request) {
		return func(r *http.Request) { r.SetBasicAuth(user, secret) }
	}
	header := func(text string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set("Authorization", text) }
	}
	for name, c := range map[string]struct {
		cfg  ui.Config
		as   func(*http.Request)
		want string // the user; empty if refused
	}{
		"None":            {ui.Config{Token: token}, func(*http.Request) {}, ""},
		"Bearer":          {ui.Config{Token: token}, header("Bearer " + token), "bearer of the token"},
		"BearerLower":     {ui.Config{Token: token}, header("bearer " + token), "bearer of the token"},
		"WrongBearer":     {ui.Config{Token: token}, header("Bearer " + token + "x"), ""},
		"ShortBearer":     {ui.Config{Token: token}, header("Bearer " + token[:20]), ""},
		"EmptyBearer":     {ui.Config{Token: token}, header("Bearer "), ""},
		"TokenOfJo":       {ui.Config{Token: token}, basic("jo", token), "jo"},
		"TokenOfNobody":   {ui.Config{Token: token}, basic("", token), "bearer of the token"},
		"WrongToken":      {ui.Config{Token: token}, basic("jo", "x"), ""},
		"Password":        {ui.Config{User: "jo", Password: password}, basic("jo", password), "jo"},
		"WrongPassword":   {ui.Config{User: "jo", Password: password}, basic("jo", password+" "), ""},
		"WrongUser":       {ui.Config{User: "jo", Password: password}, basic("jon", password), ""},
		"NoPassword":      {ui.Config{User: "jo", Password: password}, basic("jo", ""), ""},
		"PasswordNoToken": {ui.Config{User: "jo", Password: password}, header("Bearer " + password), ""},
		"Either":          {ui.Config{User: "jo", Password: password, Token: token}, basic("ann", token), "ann"},
		"LongName":        {ui.Config{Token: token}, basic(strings.Repeat("x", 256), token), ""},
		"OddName":         {ui.Config{Token: token}, basic("a\xff", token), ""},
	} {
		t.Run(name, func(t *testing.T) {
			var logged bytes.Buffer
			c.cfg.Log = slog.New(slog.NewTextHandler(&logged, nil))
			status, h, text := client{t, uitest.NewPage(t, box, c.cfg), ""}.ask(http.MethodGet, "/", "", c.as)
			switch {
			case c.want == "" && (status != http.StatusUnauthorized || !strings.HasPrefix(h.Get("WWW-Authenticate"), "Basic ")):
				t.Errorf("got status %d and WWW-Authenticate %q, want 401 and Basic", status, h.Get("WWW-Authenticate"))
			case c.want != "" && (status != http.StatusOK || !strings.Contains(text, `who">`+c.want+"<")):
				t.Errorf("got status %d, want 200 and a page for the user %s", status, c.want)
			}
			if strings.Contains(logged.String(), token[:16]) || strings.Contains(logged.String(), "correct") {
				t.Errorf("the log has the secret: %s", logged.String())
			}
		})
	}
}

// Cross-site requests change nothing.
func TestCrossSite(t *testing.T) {
	box := uitest.NewBox(t, 2)
	uitest.Put(t, box, message("a"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	order, _ := c.order("discard", "all=1")
	for name, edit := range map[string]func(*http.Request){
		"CrossSite":   func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") },
		"SameSite":    func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "same-site") },
		"Origin":      func(r *http.Request) { r.Header.Del("Sec-Fetch-Site"); r.Header.Set("Origin", "http://evil.example") },
		"OriginNull":  func(r *http.Request) { r.Header.Del("Sec-Fetch-Site"); r.Header.Set("Origin", "null") },
		"AnotherPort": func(r *http.Request) { r.Header.Del("Sec-Fetch-Site"); r.Header.Set("Origin", "http://127.0.0.1:9") },
	} {
		if status, _, _ := c.confirm("discard", order, "why", edit); status != http.StatusForbidden {
			t.Errorf("%s: status %d, want 403", name, status)
		}
	}
	// A request with an unknown order changes nothing either, whatever its headers say.
	if status, _, _ := c.confirm("discard", "guessed", "why"); status != http.StatusConflict {
		t.Errorf("confirming a guessed order: status %d, want 409", status)
	}
	if status, _, _ := c.ask(http.MethodGet, "/act/discard?all=1&order="+order+"&why=x", ""); status != http.StatusBadRequest || dead(t, box) != 1 {
		t.Errorf("a GET with an order returned status %d, want 400 and no change to the dead message", status)
	}
	if n := dead(t, box); n != 1 {
		t.Errorf("%d messages are dead after the refused requests, want 1", n)
	}
	if status, _, _ := c.confirm("discard", order, "why"); status != http.StatusOK || dead(t, box) != 0 {
		t.Errorf("confirming with the page's own form: status %d, want 200 and the message discarded", status)
	}
}

// The command line that the page shows acts on the page's tables, whatever their names.
func TestCommandNamesTheOutbox(t *testing.T) {
	box := uitest.NewBox(t, 1)
	other, err := outbox.New(box.DB(), sqlite.New(), outbox.Config{Prefix: "shop's b"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := other.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	uitest.Put(t, other, message("a"))
	uitest.Drain(t, other, uitest.Refuse("no"))
	_, text := client{t, uitest.NewPage(t, other, ui.Config{Token: token}), "jo"}.order("discard", "topic=orders")
	if want := `outbox discard --prefix 'shop'\''s b' --topic orders --state dead --dead-before 20`; !strings.Contains(html.UnescapeString(text), want) {
		t.Errorf("the confirmation lacks %s:\n%s", want, text)
	}
}

// An action runs only once, only on the counted messages, only for the user who requested it, and only with a reason.
func TestConfirm(t *testing.T) {
	box := uitest.NewBox(t, 2)
	uitest.Put(t, box, message("a"), message("b"), message("c"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	page := uitest.NewPage(t, box, ui.Config{Token: token})
	c := client{t, page, "jo"}

	order, text := c.order("requeue", "topic=orders")
	c.sees(text, "Requeue 3 messages?", "outbox requeue --topic orders --state dead --dead-before 20", "Z --limit 3<")
	refused := func(what string, want int, status int, text string) {
		t.Helper()
		if status != want || dead(t, box) < 3 {
			t.Errorf("%s: status %d, want %d and no change\n%s", what, status, want, text)
		}
	}
	status, _, text := c.confirm("requeue", order, " \r\n ")
	refused("no reason", 422, status, text)
	c.sees(text, "Say why", order, "Requeue 3 messages?") // it asks again, for the same order
	status, _, text = c.confirm("requeue", order, strings.Repeat("ü", 501))
	refused("a long reason", 422, status, text)
	status, _, text = c.confirm("discard", order, "why")
	refused("another action", 409, status, text)
	status, _, text = client{t, page, "ann"}.confirm("requeue", order, "why")
	refused("another person", 409, status, text)
	status, _, text = c.confirm("requeue", order, strings.Repeat("x", 20<<10))
	refused("a form without end", 400, status, text)

	// A message that dies after the count is not included.
	uitest.Put(t, box, message("d"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	for _, why := range []string{"the queue is there <now>", "again", ""} { // each further click gets the same result
		status, _, text = c.confirm("requeue", order, why)
		if status != http.StatusOK || dead(t, box) != 1 {
			t.Errorf("the confirmation returned status %d, and %d messages are dead; want 200 and 1", status, dead(t, box))
		}
		c.sees(text, "Done: requeued 3 messages", "the queue is there &lt;now&gt;")
	}
	order, _ = c.order("discard", "all=1")
	ui.Expire(page)
	await.True(t, "the order to expire", func() bool { return len(page.Selections()) == 0 })
	if status, _, _ := c.confirm("discard", order, "late"); status != http.StatusConflict || dead(t, box) != 1 {
		t.Errorf("an expired confirmation returned status %d, want 409", status)
	}
	list, err := box.Audit(t.Context(), 0, 9)
	if err != nil || len(list) != 1 {
		t.Fatalf("Audit returned %d actions and the error %v, want 1 action", len(list), err)
	}
	if a := list[0]; a.Who != "jo" || a.Action != outbox.ActionRequeue || a.Changed != 3 || a.Why != "the queue is there <now>" ||
		a.Selection != "--topic orders --state dead" || !a.Ended || a.Failure != "" {
		t.Errorf("the audited action is %+v, want jo's finished requeue of 3 messages, with its selection and reason", a)
	}
	if text := c.get("/act/discard?topic=nothing"); !strings.Contains(text, "nothing matches") || orderField.MatchString(text) {
		t.Errorf("the page for a selection without matches should say so and offer no confirmation:\n%s", text)
	}
}

func TestDiscardOne(t *testing.T) {
	box := uitest.NewBox(t, 2)
	ids := uitest.Put(t, box, message("a"), message("b"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	order, _ := c.order("discard", "id="+ids[0].String())
	if status, _, _ := c.confirm("discard", order, "a test order"); status != http.StatusOK {
		t.Errorf("the discard returned status %d, want 200", status)
	}
	left, err := box.Parked(t.Context(), outbox.Filter{}, 0, 9)
	if err != nil || len(left) != 1 || left[0].ID != ids[1] {
		t.Errorf("Parked = (%v, %v), want only the second message", left, err)
	}
}

// Invalid and accidentally empty selections are refused.
func TestSelection(t *testing.T) {
	box := uitest.NewBox(t, 2)
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	for path, want := range map[string]int{
		"/parked?id=x": 400, "/parked?state=odd": 400, "/parked?after=x": 400, "/parked?after=-1": 400, "/audit?before=x": 400,
		"/parked?in=odd": 400, "/find?id=x": 400, "/find?key=%00": 400, "/find?key=a&id=" + uuid.NewString(): 400,
		"/parked/0": 404, "/parked/x": 404, "/parked/7": 404, "/parked/-1": 404, "/nothing": 404, "/act/purge?all=1": 404, "/act/odd": 404,
		"/act/requeue": 400, "/act/discard?topic=": 400, "/act/replay?limit=3": 400, "/act/replay?since=x": 400, "/act/replay?since=1h&until=2h": 400,
		"/parked?key=%00": 400, "/parked?type=a%ff": 400, "/act/requeue?topic=%c3": 400, "/parked?key=%c3%a4": 200,
		"/act/replay?all=1&state=dead": 400, "/act/requeue?all=1&limit=0": 400, "/act/requeue?all=1": 200, "/act/replay?all=1": 200, "/act/replay?since=2h&until=1h": 200,
	} {
		if status, _, text := c.ask(http.MethodGet, path, ""); status != want {
			t.Errorf("%s: status %d, want %d\n%s", path, status, want, text)
		}
	}
	for method, path := range map[string]string{http.MethodPost: "/parked", http.MethodDelete: "/parked/1"} {
		if status, _, _ := c.ask(method, path, ""); status != http.StatusMethodNotAllowed {
			t.Errorf("%s %s: status %d, want 405", method, path, status)
		}
	}
}

// Message content is escaped on every page.
func TestHostileText(t *testing.T) {
	box := uitest.NewBox(t, 1)
	const attack = `"><script>alert(1)</script><img src=x onerror=alert(2)>'</pre></textarea>{{.}}`
	const turned = "\u202egnp.exe\x1b[31m"
	uitest.Put(t, box,
		outbox.Message{Topic: attack + turned, Key: attack + turned, Type: attack, ContentType: attack, Payload: []byte(attack + turned), Headers: map[string]string{"<b>": attack + turned}},
		outbox.Message{Topic: attack + turned, Key: attack + turned, Type: attack},
	)
	uitest.Drain(t, box, uitest.Refuse(attack+turned))
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), attack}
	operator, err := box.As(attack+turned, attack+turned)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := operator.Discard(t.Context(), outbox.Filter{Topic: attack}, 0); err != nil {
		t.Fatal(err)
	}
	list, err := box.Parked(t.Context(), outbox.Filter{}, 0, 9)
	if err != nil || len(list) != 2 {
		t.Fatalf("Parked = (%v, %v), want 2 messages", list, err)
	}
	one := fmt.Sprintf("/parked/%d", list[0].Pos)
	query := url.Values{"topic": {attack + turned}, "key": {attack + turned}, "type": {attack}}.Encode()
	for _, path := range []string{"/", "/parked", "/parked?" + query, one, one + "?payload=1", "/audit", "/find?key=" + url.QueryEscape(attack+turned), "/act/requeue?" + query, "/act/discard?" + query} {
		text := c.get(path)
		for _, bad := range []string{"<script>alert", "<img src=x", "\u202e", "\x1b", "</pre></textarea>{{"} {
			if strings.Contains(text, bad) {
				t.Errorf("%s contains the unescaped text %q:\n%s", path, bad, text)
			}
		}
		if path != "/" && !strings.Contains(text, "&lt;script&gt;alert(1)") {
			t.Errorf("%s does not show the escaped text", path)
		}
		if scripts := strings.Count(text, "<script"); scripts != strings.Count(text, `<script src="/assets/`) {
			t.Errorf("%s has %d scripts, and not all are the page's own", path, scripts)
		}
	}
	c.sees(c.get(one), `<span class="mark">‹U+202E›</span>gnp.exe<span class="mark">‹U+001B›</span>[31m`)
}

// A payload is hidden until requested, and then shown in a suitable format and truncated.
func TestPayload(t *testing.T) {
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, message("a"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	if text := c.get("/parked/1"); strings.Contains(text, "visa") || !strings.Contains(text, "15 bytes, hidden") {
		t.Errorf("the payload is shown without a request:\n%s", text)
	}
	c.misses(c.get("/parked"), "visa")
	c.sees(c.get("/parked/1?payload=1"), "&#34;card&#34;: &#34;visa&#34;")
	large := strings.Repeat("ä", 40<<10)
	for name, p := range map[string]struct {
		payload    string
		kind, text string
		cut        bool
	}{
		"JSON":      {`{"a":[1,2.50]}`, "JSON, indented for reading", "{\n  \"a\": [\n    1,\n    2.50\n  ]\n}", false},
		"Text":      {"a\tb\r\nc\x00d"[:6], "text", "a\tb‹CR›\nc", false},
		"Lines":     {"\n{\"a\":1}\r", "text", "\n{\"a\":1}‹CR›", false},
		"Control":   {"a\x07\u2066b", "text", "a‹U+0007›‹U+2066›b", false},
		"NUL":       {"a\x00", "hexadecimal, because it is not text", "00000000  61 00                                             |a.|\n", false},
		"Bytes":     {"\xff\xfe", "hexadecimal, because it is not text", "00000000  ff fe                                             |..|\n", false},
		"Large":     {"x" + large, "text", "x" + large[:64<<10-2], true},
		"LargeJSON": {`"` + large + `"`, "text", `"` + large[:64<<10-2], true},
		"None":      {"", "", "", false},
	} {
		kind, text, cut := ui.Payload([]byte(p.payload), true)
		if kind != p.kind || text != p.text || cut != p.cut {
			t.Errorf("%s: got kind %s, cut %t and %d bytes, want kind %s, cut %t and %d bytes; text:\n%.200q", name, kind, cut, len(text), p.kind, p.cut, len(p.text), text)
		}
		if _, text, _ := ui.Payload([]byte(p.payload), false); text != "" {
			t.Errorf("%s is shown without a request", name)
		}
	}
	if _, text, cut := ui.Payload(bytes.Repeat([]byte{0xff}, 1<<20), true); !cut || len(text) > 100<<10 {
		t.Errorf("a binary payload of 1 MiB is shown as %d bytes, want it cut to at most 100 KiB", len(text))
	}
}

// Deeply nested JSON is not indented, which could take gigabytes.
func TestDeepPayload(t *testing.T) {
	nested := func(open, end string, depth int) string {
		return strings.Repeat(open, depth) + "0" + strings.Repeat(end, depth)
	}
	for name, p := range map[string]struct {
		payload string
		kind    string
	}{
		"Deep":      {nested("[", "]", 9000), "text"},
		"Long":      {nested("[", strings.Repeat(",0", 10)+"]", 2500), "text"},
		"Brackets":  {nested(`["]\"]",`, "]", 5000), "text"},
		"Object":    {nested(`{"a":`, "}", 100), "JSON, indented for reading"},
		"InStrings": {`"` + strings.Repeat("[{", 1000) + `"`, "JSON, indented for reading"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		kind, _, _ := ui.Payload([]byte(p.payload), true)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; kind != p.kind || allocated > 32<<20 {
			t.Errorf("%s: a payload of %d bytes has kind %s and allocated %d bytes, want %s and at most 32 MiB", name, len(p.payload), kind, allocated, p.kind)
		}
	}
}

// Paging through the parked messages shows each of them once.
func TestPages(t *testing.T) {
	box := uitest.NewBox(t, 4)
	var all []outbox.Message
	for i := range 60 {
		all = append(all, message(fmt.Sprint("k", i)))
	}
	uitest.Put(t, box, all...)
	uitest.Drain(t, box, uitest.Refuse("refused 17 times: id 0af3"))
	c := client{t, uitest.NewPage(t, box, ui.Config{Path: "/deep/down/"}), ""}
	link := regexp.MustCompile(`href="(/deep/down/parked/\d+)"`)
	next := regexp.MustCompile(`<a rel="next" href="([^"]+)"`)
	seen := make(map[string]bool)
	pages := 0
	for path := "/deep/down/parked?state=dead"; path != "" && pages < 10; pages++ {
		text := c.get(path)
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if seen[m[1]] {
				t.Errorf("%s is listed twice", m[1])
			}
			seen[m[1]] = true
		}
		path = ""
		if m := next.FindStringSubmatch(text); m != nil {
			path = strings.ReplaceAll(m[1], "&amp;", "&")
		}
	}
	if len(seen) != 60 || pages != 3 {
		t.Errorf("%d messages on %d pages, want 60 on 3", len(seen), pages)
	}
	// Every link stays below the configured path.
	for _, path := range []string{"/deep/down/", "/deep/down/parked", "/deep/down/parked/1", "/deep/down/audit"} {
		for _, m := range regexp.MustCompile(`(?:href|src|action)="([^"]*)"`).FindAllStringSubmatch(c.get(path), -1) {
			if !strings.HasPrefix(m[1], "/deep/down/") && !strings.HasPrefix(m[1], "#") && !strings.HasPrefix(m[1], "?") {
				t.Errorf("%s links to %s, want a link below /deep/down/", path, m[1])
			}
		}
	}
	if status, _, _ := c.ask(http.MethodGet, "/parked", ""); status != http.StatusNotFound {
		t.Errorf("a request outside the page's path got status %d, want 404", status)
	}
	c.sees(c.get("/deep/down/parked"), ">60</a>", `"total">60<`)
	c.sees(c.get("/deep/down/parked?key=k1"), `"total">1<`)
}

// A search for an id that is not parked shows its state.
func TestElsewhere(t *testing.T) {
	box := uitest.NewBox(t, 2)
	done := uitest.Put(t, box, message("a"))[0].String()
	uitest.Drain(t, box, func(relay.Message) error { return nil })
	ready := uitest.Put(t, box, message("b"))[0].String()
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	text := c.get("/parked?id=" + done + "+" + ready)
	c.sees(text,
		"Nothing is parked that matches",
		done+`</span> is <span class="badge published">published</span> for`,
		ready+`</span> is <span class="badge ready">ready</span> for`)
	c.misses(c.get("/parked?id="+uuid.NewString()), "elsewhere")
}

// The overview shows the counts and findings.
func TestOverview(t *testing.T) {
	box := uitest.NewBox(t, 3)
	page := uitest.NewPage(t, box, ui.Config{})
	c := client{t, page, ""}
	c.sees(c.get("/"), "Nothing needs a person")
	uitest.Put(t, box, message("a"), message("a"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	if _, ok, err := box.Store().Claim(t.Context(), box.DB(), 1, "relay <1>", 100*time.Hour+30*time.Minute); !ok || err != nil {
		t.Fatalf("Claim = (%t, %v), want true and no error", ok, err)
	}
	page = uitest.NewPage(t, box, ui.Config{})
	c.page = page
	text := c.get("/")
	c.sees(text, "1 message is dead and needs a person", "relay &lt;1&gt;", "4 d 4 h", "behind 1 blocked keys", "All 3 lanes")
}

// The page explains an unreachable database without showing secrets.
func TestUnreachable(t *testing.T) {
	box := uitest.NewBox(t, 2)
	var logged bytes.Buffer
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token, Log: slog.New(slog.NewTextHandler(&logged, nil))}), "jo"}
	order := func() string {
		uitest.Put(t, box, message("a"))
		uitest.Drain(t, box, uitest.Refuse("no"))
		name, _ := c.order("requeue", "all=1")
		return name
	}()
	if err := box.DB().Close(); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/", "/parked", "/parked/1", "/audit", "/act/requeue?all=1"} {
		status, h, text := c.ask(http.MethodGet, path, "")
		if status != http.StatusServiceUnavailable || h.Get("Cache-Control") != "no-store" || !strings.Contains(text, "database is closed") {
			t.Errorf("%s: status %d, want an uncached 503 that says the database is closed:\n%s", path, status, text)
		}
	}
	if status, _, text := c.confirm("requeue", order, "why"); status != http.StatusServiceUnavailable || !strings.Contains(text, "audit cannot be written") {
		t.Errorf("an action returned status %d, want 503 and that the audit cannot be written:\n%s", status, text)
	}
	if !strings.Contains(logged.String(), "request failed") || strings.Contains(logged.String(), token) {
		t.Errorf("the log should report the failed request, without the token: %s", logged.String())
	}
}

// The ring of samples is bounded, and page views do not shorten its span.
func TestSamples(t *testing.T) {
	t.Parallel()
	box := uitest.NewBox(t, 2)
	page := uitest.NewPage(t, box, ui.Config{Sample: time.Second})
	begin := time.Now().Add(-2 * time.Hour)
	for i := range 2 * ui.Samples {
		for look := range 3 {
			ui.Keep(page, begin.Add(time.Duration(i)*time.Second+time.Duration(look)*time.Millisecond))
		}
	}
	if n := ui.Kept(page); n != ui.Samples {
		t.Errorf("%d samples are kept, want %d", n, ui.Samples)
	}
	ctx, cancel := context.WithCancel(t.Context())
	page = uitest.NewPage(t, box, ui.Config{Sample: 10 * time.Millisecond})
	done := make(chan struct{})
	go func() { page.Run(ctx); close(done) }()
	await.True(t, "Run to take two samples", func() bool { return ui.Kept(page) >= 2 })
	cancel()
	<-done
}

// Rates and latencies come from the done table's row numbers and times.
func TestFigures(t *testing.T) {
	for _, c := range []struct {
		from, to int64
		rate     float64
		known    bool
	}{{0, 0, 0, true}, {100, 150, 5, true}, {150, 100, 0, false}, {0, 100, 0, false}, {100, 0, 0, false}} {
		if rate, known := ui.Rate(c.from, c.to, 10*time.Second); rate != c.rate || known != c.known {
			t.Errorf("Rate(%d, %d) = (%v, %t), want (%v, %t)", c.from, c.to, rate, known, c.rate, c.known)
		}
	}
	var done []settled
	for i := range 100 {
		done = append(done, settled{Pos: int64(100 - i), Ago: time.Duration(i) * time.Second, Took: time.Duration(i+1) * time.Millisecond, First: true})
	}
	done = append(done, settled{Pos: 200, Took: time.Hour}) // a replay
	if pos, median, slow, timed := ui.Times(done, time.Minute); pos != 200 || median != 31*time.Millisecond || slow != 58*time.Millisecond || !timed {
		t.Errorf("got row %d, median %v, slow %v, timed %t; want 200, 31ms, 58ms, true", pos, median, slow, timed)
	}
	if _, _, _, timed := ui.Times(done[len(done)-1:], time.Minute); timed {
		t.Error("a replay counts toward the latency")
	}
	for text, want := range map[string]string{
		"retry after 30s: 429": "retry after #: #", "no digits here": "no digits here",
		"id 0199d3c5-6a4e: x": "id #-#: x", "ü 7": "ü #", "": "",
	} {
		if got := ui.WithoutNumbers(text); got != want {
			t.Errorf("WithoutNumbers(%q) = %q, want %q", text, got, want)
		}
	}
	for d, want := range map[time.Duration]string{
		0: "0 µs", 1500 * time.Microsecond: "1 ms", 9100 * time.Millisecond: "9.1 s", 59 * time.Second: "59 s", 61 * time.Second: "1 min 1 s",
		time.Hour: "1 h", 25 * time.Hour: "1 d 1 h", -time.Minute: "-1 min",
	} {
		if got := ui.Age(d); got != want {
			t.Errorf("Age(%v) = %q, want %q", d, got, want)
		}
	}
}

// Paths that cannot be routed are refused.
func TestPaths(t *testing.T) {
	for _, path := range []string{"//", "/a//b/", "/a/../b/", "/./", "a/", "/a"} {
		if _, err := ui.New(uitest.NewBox(t, 1), ui.Config{Path: path}); err == nil || !strings.Contains(err.Error(), "Config.Path") {
			t.Errorf("New with the path %q returned %v, want an error about the path", path, err)
		}
	}
	if _, err := ui.New(uitest.NewBox(t, 1), ui.Config{Path: "/a/b/", Token: token}); err != nil {
		t.Error(err)
	}
}

// Other sites cannot trigger a count, which takes time and adds a pending order.
func TestOthersCount(t *testing.T) {
	box := uitest.NewBox(t, 1)
	uitest.Put(t, box, message("k"))
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "ann"}
	for site, want := range map[string]int{"cross-site": 403, "same-site": 403, "same-origin": 200, "none": 200} {
		status, _, _ := c.ask(http.MethodGet, "/act/discard?all=1", "", func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", site) })
		if status != want {
			t.Errorf("Sec-Fetch-Site %s: status %d, want %d", site, status, want)
		}
	}
}

// A confirmed replay excludes messages that have aged into its range since the count.
func TestReplayAsCounted(t *testing.T) {
	t.Parallel()
	for age := 250 * time.Millisecond; age < time.Minute; age *= 2 {
		if replayAsCounted(t, age) {
			return
		}
	}
	t.Error("in every try, the machine was too slow to count before the younger message aged")
}

// replayAsCounted reports false if a slow machine let both messages age before the count.
func replayAsCounted(t *testing.T, age time.Duration) bool {
	t.Helper()
	box := uitest.NewBox(t, 2)
	accept := uitest.Answers(func(relay.Message) error { return nil })
	aged := func(n int) {
		t.Helper()
		await.True(t, "a message to age", func() bool {
			found, err := box.Replayable(t.Context(), outbox.Filter{Until: age}, 0)
			if err != nil {
				t.Fatal(err)
			}
			return found == n
		})
	}
	uitest.Put(t, box, message("old"))
	uitest.Drain(t, box, accept)
	aged(1)
	began := time.Now()
	uitest.Put(t, box, message("young"))
	uitest.Drain(t, box, accept)
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "ann"}
	order, text := c.order("replay", "until="+age.String())
	if !strings.Contains(text, "1 message") {
		if time.Since(began) > age {
			return false
		}
		t.Fatalf("the confirmation page does not count 1 message:\n%s", text)
	}
	aged(2)
	if status, _, text := c.confirm("replay", order, "a consumer lost them"); status != http.StatusOK {
		t.Fatalf("the replay returned status %d, want 200: %s", status, text)
	}
	var replayed []string
	uitest.Drain(t, box, uitest.Answers(func(m relay.Message) error {
		replayed = append(replayed, m.Key)
		return nil
	}))
	if len(replayed) != 1 || replayed[0] != "old" {
		t.Errorf("replayed the keys %q, want only the counted one, old", replayed)
	}
	return true
}
