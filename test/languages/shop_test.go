//go:build unix

package languages

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// The relay signs with all three keys. The consumer knows only the middle one.
var oldKey, key, newKey = strings.Repeat("o", 32), strings.Repeat("\xff", 32), strings.Repeat("n", 32)

func secret(key string) string { return "whsec_" + base64.StdEncoding.EncodeToString([]byte(key)) }

// A shop has the tables and a running consumer.
type shop struct {
	terminal
	db       database
	endpoint string
}

// TestShop runs the README's commands. Only the port and the engine differ.
func TestShop(t *testing.T) {
	everywhere(t, func(t *testing.T, l *language, db database) {
		port := strconv.Itoa(freeport.For(t))
		s := shop{db: db, endpoint: "http://127.0.0.1:" + port + "/events", terminal: l.terminal(t,
			"OUTBOX_DSN="+db.dsn, "WEBHOOK_SECRET="+secret(key),
			"OUTBOX_WEBHOOK_SECRETS="+secret(oldKey)+" "+secret(key)+" "+secret(newKey))}
		schema := cmdtest.ReadFile(t, filepath.Join(l.folder(), "schema.sql"))
		for statement := range strings.SplitSeq(strings.TrimSuffix(schema, ";\n"), ";\n") {
			db.exec(statement)
		}
		s.ok(s.readme("outbox migrate"))
		s.start(strings.ReplaceAll(s.forEngine(s.readme(l.consumer)), "8000", port))
		await.NoError(t, "the consumer", func(ctx context.Context) error {
			_, err := s.post(ctx, http.Header{}, []byte("{}"))
			return err
		})
		s.deliversOnceAndInOrder()
		s.refusesBadSignatures()
		s.recordsOnlyWithTheEffect()
	})
}

func (s shop) forEngine(line string) string {
	return strings.ReplaceAll(line, "_postgres", "_"+s.db.engine)
}

func (s shop) post(ctx context.Context, header http.Header, body []byte) (status int, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.endpoint, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	r.Header, r.Close = header, true
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}

func (s shop) expectPacked(order string, notes ...string) {
	s.t.Helper()
	got := s.db.column("SELECT note FROM packing_list WHERE item = 'book' AND order_id = '" + order + "' ORDER BY line")
	if !slices.Equal(got, notes) {
		s.t.Errorf("the packing list of %s has the notes %q, want %q", order, got, notes)
	}
}

// A link passes the relay's requests to the consumer. It loses the first answer, so the relay must repeat that message.
type link struct {
	shop shop
	mu   sync.Mutex
	seen []cmdtest.Event
}

func (l *link) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var event cmdtest.Event
	body, err := io.ReadAll(r.Body)
	if err != nil || json.Unmarshal(body, &event) != nil {
		panic(http.ErrAbortHandler) // the relay has given up on this request
	}
	if status, err := l.shop.post(l.shop.t.Context(), r.Header, body); status != http.StatusNoContent {
		l.shop.t.Errorf("the consumer answered the relay with %d (error %v), want 204", status, err)
	}
	if l.seen = append(l.seen, event); len(l.seen) == 1 {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

func (s shop) deliversOnceAndInOrder() {
	t := s.t
	var ids, notes []string
	for _, producer := range s.producers {
		line := s.readme(producer)
		ids, notes = append(ids, s.ok(s.forEngine(line))), append(notes, strings.Split(line, "'")[1])
		if _, err := s.run(s.forEngine(producer), "order-1", "lamp"); err == nil || !strings.Contains(err.Error(), "lamp is sold out") {
			t.Errorf("ordering a lamp: got %v, want it sold out", err)
		}
		ids, notes = append(ids, s.ok(s.forEngine(producer), "order-1", "book", awkward)), append(notes, awkward)
	}
	if got, want := s.db.column("SELECT items FROM orders"), strconv.Itoa(len(ids)); !slices.Equal(got, []string{want}) {
		t.Errorf("the orders have %v items, want %s", got, want)
	}

	link := &link{shop: s}
	server := httptest.NewServer(link)
	t.Cleanup(server.Close)
	s.start(strings.ReplaceAll(s.readme("outbox relay"), "http://127.0.0.1:8000", server.URL))
	await.True(t, "an empty outbox", func() bool {
		return s.db.column("SELECT 1 FROM outbox UNION ALL SELECT 1 FROM outbox_parked") == nil
	})

	s.expectPacked("order-1", notes...)
	link.mu.Lock()
	defer link.mu.Unlock()
	var sent []string
	for _, event := range link.seen {
		sent = append(sent, event.ID)
	}
	// A slow machine may cause further retries.
	if len(sent) <= len(ids) || !slices.Equal(slices.Compact(slices.Clone(sent)), ids) {
		t.Errorf("the relay sent %q, want %q with a repeat", sent, ids)
	}
}

// A request is a webhook that the test makes itself.
type request struct {
	header http.Header
	body   []byte
}

// signed returns a request that adds a book to an order.
func signed(key string, at time.Time, order string) request {
	id, timestamp := uuid.NewString(), strconv.FormatInt(at.Unix(), 10)
	body := fmt.Appendf(nil, `{"id":%q,"type":"item.added","subject":%q,"data":{"item":"book","note":"direct"}}`, id, order)
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write(fmt.Appendf(nil, "%s.%s.%s", id, timestamp, body))
	return request{body: body, header: http.Header{
		"Content-Type": {"application/cloudevents+json"}, "Webhook-Id": {id}, "Webhook-Timestamp": {timestamp},
		"Webhook-Signature": {"v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))},
	}}
}

func (r request) with(name, value string) request {
	r.header = r.header.Clone()
	r.header.Set(name, value)
	return r
}

func (s shop) expectAnswer(what string, r request, want int) {
	s.t.Helper()
	if got, err := s.post(s.t.Context(), r.header, r.body); got != want {
		s.t.Errorf("%s: the consumer answered %d (error %v), want %d", what, got, err, want)
	}
}

func (s shop) refusesBadSignatures() {
	now := time.Now()
	good, stale := signed(key, now, "order-2"), signed(key, now.Add(-time.Hour), "order-2")
	for what, r := range map[string]request{
		"another key":                signed(oldKey, now, "order-2"),
		"a stale request":            stale,
		"a request from the future":  signed(key, now.Add(time.Hour), "order-2"),
		"a renewed timestamp":        stale.with("Webhook-Timestamp", good.header.Get("Webhook-Timestamp")),
		"a timestamp that is a word": good.with("Webhook-Timestamp", "now"),
		"another id":                 good.with("Webhook-Id", uuid.NewString()),
		"another body":               {good.header, bytes.Replace(good.body, []byte("direct"), []byte("forged"), 1)},
		"no body":                    {good.header, nil},
		"no signature":               good.with("Webhook-Signature", ""),
		"an empty signature":         good.with("Webhook-Signature", "v1,"),
		"a signature beyond ASCII":   good.with("Webhook-Signature", "v1,é"),
	} {
		s.expectAnswer(what, r, http.StatusUnauthorized)
	}
	s.expectPacked("order-2")
	s.expectAnswer("a good request", signed(key, time.Now(), "order-2"), http.StatusNoContent)
	s.expectPacked("order-2", "direct")
}

// recordsOnlyWithTheEffect lets the effect fail once, then repeats the request several times at once.
func (s shop) recordsOnlyWithTheEffect() {
	r := signed(key, time.Now(), "order-3")
	s.db.exec("ALTER TABLE packing_list RENAME TO away")
	s.expectAnswer("without the table", r, http.StatusInternalServerError)
	s.db.exec("ALTER TABLE away RENAME TO packing_list")
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() { s.expectAnswer("a repeat", r, http.StatusNoContent) })
	}
	wg.Wait()
	s.expectPacked("order-3", "direct")
}
