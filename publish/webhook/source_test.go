package webhook_test

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// sign returns a copy of h with a signature by secretNew.
func sign(t *testing.T, h http.Header, body []byte, at time.Time) http.Header {
	t.Helper()
	h = h.Clone()
	h.Set("Webhook-Timestamp", fmt.Sprint(at.Unix()))
	h.Set("Webhook-Signature", "v1,"+signed(t, secretNew, fmt.Sprintf("%s.%d.%s", h.Get("Webhook-Id"), at.Unix(), body)))
	return h
}

func newSource(t *testing.T, cfg webhook.SourceConfig) *webhook.Source {
	t.Helper()
	if cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)); !cfg.Unsigned {
		cfg.Secrets = []string{secretOld, secretNew}
	}
	s, err := webhook.NewSource(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func call(s *webhook.Source, method string, h http.Header, body io.Reader) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(context.Background(), method, "/any/path?token="+token, body)
	r.Header = h
	s.ServeHTTP(w, r)
	return w
}

// post sends a signed request whose id is its body.
func post(t *testing.T, s *webhook.Source, body string) *httptest.ResponseRecorder {
	return call(s, http.MethodPost, sign(t, http.Header{"Webhook-Id": {body}}, []byte(body), time.Now()), strings.NewReader(body))
}

// sink records batches. Unless results is nil, Store waits for its result.
type sink struct {
	results chan error
	mu      sync.Mutex
	batches [][]receive.Delivery
}

func (*sink) Consumer() string { return "billing" }
func (*sink) Waiting(int64)    {}
func (*sink) Warn(error)       {}

func (s *sink) Store(ctx context.Context, batch []receive.Delivery) error {
	s.mu.Lock()
	s.batches = append(s.batches, slices.Clone(batch))
	s.mu.Unlock()
	if s.results == nil {
		return nil
	}
	select {
	case err := <-s.results:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *sink) got() [][]receive.Delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.batches)
}

// receiving runs Receive in a bubble, and returns its sink.
func receiving(t *testing.T, s *webhook.Source, results chan error) *sink {
	k := &sink{results: results}
	go func() { _ = s.Receive(t.Context(), k) }()
	synctest.Wait()
	return k
}

func TestNewSourceRefuses(t *testing.T) {
	for want, cfg := range map[string]webhook.SourceConfig{
		"there is no secret":      {},
		"secret 2 cannot be used": {Secrets: []string{secretNew, token}},
		"protect nothing":         {Secrets: []string{secretNew}, Unsigned: true},
		"negative":                {Unsigned: true, MaxBody: -1},
	} {
		if _, err := webhook.NewSource(cfg); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), token) {
			t.Errorf("got %v; want %q and no secret", err, want)
		}
	}
}

func TestSourceRefusesRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := newSource(t, webhook.SourceConfig{MaxBody: 4, Tolerance: time.Minute, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		k, id := receiving(t, s, nil), http.Header{"Webhook-Id": {"1"}}
		good := sign(t, id, []byte("body"), time.Now())
		otherID, binary := good.Clone(), good.Clone()
		otherID.Set("Webhook-Id", "2")
		binary.Set("Ce-Specversion", "1.0")
		for name, c := range map[string]struct {
			method string
			header http.Header
			body   io.Reader
			want   int
		}{
			"another method": {"PUT", good, strings.NewReader("body"), 405},
			"no signature":   {"POST", id, strings.NewReader("body"), 401},
			"another body":   {"POST", good, strings.NewReader("bodY"), 401},
			"another id":     {"POST", otherID, strings.NewReader("body"), 401},
			"too old":        {"POST", sign(t, id, []byte("body"), time.Now().Add(-61*time.Second)), strings.NewReader("body"), 401},
			"binary":         {"POST", binary, strings.NewReader("body"), 403},
			"incomplete":     {"POST", good, iotest.ErrReader(io.ErrUnexpectedEOF), 408},
			"too large":      {"POST", sign(t, id, []byte("body!"), time.Now()), strings.NewReader("body!"), 413},
		} {
			if w := call(s, c.method, c.header, c.body); w.Code != c.want || len(k.got()) > 0 {
				t.Errorf("%s: got %d and %d batches; want %d and none", name, w.Code, len(k.got()), c.want)
			}
		}
		if w := call(s, "POST", good, strings.NewReader("body")); w.Code != 204 {
			t.Errorf("a body at the limit got %d: %s", w.Code, w.Body)
		}
		time.Sleep(time.Minute)
		call(s, "POST", id, http.NoBody)
		if got := log.String(); strings.Count(got, "status=401") != 2 || !strings.Contains(got, "option binary") || strings.Contains(got, token) {
			t.Errorf("want one 401 a minute, the remedy for 403, and no URL; the log is:\n%s", got)
		}
	})
}

func wantRetry(t *testing.T, when string, w *httptest.ResponseRecorder) {
	t.Helper()
	if w.Code != 503 || w.Header().Get("Retry-After") == "" || strings.Contains(w.Body.String(), token) {
		t.Errorf("%s: got %d, %v, %q; want 503 with Retry-After and without the cause", when, w.Code, w.Header(), w.Body)
	}
}

func TestSourceAsksToRetry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, results := newSource(t, webhook.SourceConfig{}), make(chan error)
		wantRetry(t, "before Receive", post(t, s, "early"))

		k, began := receiving(t, s, results), time.Now()
		if err := s.Receive(t.Context(), k); err == nil {
			t.Error("a second Receive succeeded")
		}
		wantRetry(t, "in a Store that waits", post(t, s, "held"))
		wantRetry(t, "behind a Store that waits", post(t, s, "behind"))
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("two requests waited for %v; want five seconds each", took)
		}
		results <- nil

		began = time.Now()
		for _, body := range []string{"failed", "queued"} {
			go func() { wantRetry(t, "when Store fails", post(t, s, body)) }()
			synctest.Wait()
		}
		results <- errors.New("the password " + token + " is wrong")
		synctest.Wait()
		wantRetry(t, "after Receive", post(t, s, "late"))
		if got := k.got(); len(got) != 2 || len(got[1]) != 1 || got[1][0].ID != "failed" || time.Since(began) > 0 {
			t.Errorf("after %v the batches are %+v; want only held and failed, at once", time.Since(began), got)
		}

		receiving(t, s, nil)
		if w := post(t, s, "again"); w.Code != 204 {
			t.Errorf("the next Receive answers %d", w.Code)
		}
	})
}

func TestRequestsShareAStore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, results := newSource(t, webhook.SourceConfig{}), make(chan error)
		k, answers := receiving(t, s, results), make(chan int, receive.Batch+3)
		for i := range cap(answers) {
			go func() { answers <- post(t, s, fmt.Sprint(i)).Code }()
			synctest.Wait()
		}
		for i, size := range []int{1, receive.Batch, 2} {
			if got := len(k.got()[i]); got != size || len(answers) > 0 {
				t.Fatalf("batch %d has %d messages, and %d are answered early; want %d and 0", i+1, got, len(answers), size)
			}
			results <- nil
			synctest.Wait()
			for range size {
				if code := <-answers; code != 204 {
					t.Fatalf("a stored message got %d", code)
				}
			}
		}
	})
}

func TestSourceStoresNoCredentials(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newSource(t, webhook.SourceConfig{})
		k, h := receiving(t, s, nil), http.Header{}
		kept := []string{"Content-Type", "Idempotency-Key", "Traceparent", "Webhook-Id", "X-Author", "X-Design", "X-Order-Key"}
		for _, name := range kept {
			h.Set(name, "v")
		}
		for name := range strings.FieldsSeq(`Authorization Proxy-Authorization Cookie X-Api-Key Apikey X-Auth X-Auth-Token X-Gitlab-Token
			Stripe-Signature X-Hub-Signature-256 X-Shopify-Hmac-Sha256 X-Hook-Secret Cf-Access-Jwt-Assertion X-Forwarded-Uri X-Original-Url Referer`) {
			h.Set(name, token)
		}
		call(s, "POST", sign(t, h, nil, time.Now()), http.NoBody)
		d := k.got()[0][0]
		var names []string
		for _, header := range d.Headers {
			names = append(names, header.Name)
		}
		if !slices.Equal(names, kept) || d.Topic != "billing" {
			t.Errorf("got the topic %q and the headers %q; want billing and %q", d.Topic, names, kept)
		}
	})
}

func TestSourceReadsBinaryMode(t *testing.T) {
	m := messages(1)[0]
	m.Key, m.Headers, m.Payload = " é%41", map[string]string{"token": "the message's own", "X-Note": "a b"}, []byte("\x00\xff\n")
	h, body := requestOf(t, webhook.Config{Mode: webhook.Binary}, m)
	bubble.Test(t, func(t *testing.T) {
		for _, cfg := range []webhook.SourceConfig{{Unsigned: true}, {Binary: true}} {
			s := newSource(t, cfg)
			k := receiving(t, s, nil)
			if !cfg.Unsigned {
				h = sign(t, h, body, time.Now())
			}
			if w := call(s, "POST", h, bytes.NewReader(body)); w.Code != 204 {
				t.Fatalf("%v: got %d: %s", s, w.Code, w.Body)
			}
			d := k.got()[0][0]
			if got, err := cloudevents.FromAttributes(d.Attributes, d.Body); err != nil || !reflect.DeepEqual(got.Message, m.Message) {
				t.Errorf("%v: got %+v, %v; want %+v", s, got.Message, err, m.Message)
			}
		}
	})
}

// The signature covers neither the attributes nor the content type, so they must not turn a recorded request into a new message.
func TestUnsignedHeadersMakeNoNewMessage(t *testing.T) {
	m := messages(1)[0]
	m.Replay = 2
	binary, payload := requestOf(t, webhook.Config{Mode: webhook.Binary}, m)
	structured, event := requestOf(t, webhook.Config{}, m)
	bubble.Test(t, func(t *testing.T) {
		s := newSource(t, webhook.SourceConfig{Binary: true})
		k := receiving(t, s, nil)
		send := func(h http.Header, body []byte, changes ...string) []cloudevents.Attribute {
			h = sign(t, h, body, time.Now())
			for change := range slices.Chunk(changes, 2) {
				h.Set(change[0], change[1])
			}
			if w := call(s, "POST", h, bytes.NewReader(body)); w.Code != 204 {
				t.Fatalf("got %d: %s", w.Code, w.Body)
			}
			return k.got()[len(k.got())-1][0].Attributes
		}
		id := func(attributes []cloudevents.Attribute) string {
			got, err := cloudevents.FromAttributes(attributes, nil)
			if err != nil {
				t.Fatal(err)
			}
			return got.ID.String()
		}
		changes := []string{"Ce-Specversion", "1.0", "Ce-Id", "new", "Ce-Source", "/new", "Ce-Type", "new"}
		if got := id(send(binary, payload, changes...)); got != m.ID.String() {
			t.Errorf("with other attributes, the id is %s; want %s", got, m.ID)
		}
		if got := send(structured, event, changes...); len(got) != 1 {
			t.Errorf("a structured event has the attributes %q; want only its content type", got)
		}
		binary.Set("Webhook-Id", "msg_1")
		first, again := id(send(binary, payload)), id(send(binary, payload, changes...))
		binary.Set("Webhook-Id", "msg_2")
		if other := id(send(binary, payload)); first != again || first == other {
			t.Errorf("msg_1 has the ids %s and %s, and msg_2 has %s", first, again, other)
		}
	})
}

func TestSourceWithAConsumer(t *testing.T) {
	s, o := newSource(t, webhook.SourceConfig{}), outboxtest.New(t, outbox.Config{})
	c, err := consumer.New(o, consumer.Config{Name: "billing", Source: s, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	handled := make(chan string, 100)
	consumer.Handle(c, outbox.Event[map[string]string]{Type: "order.placed"}, func(ctx context.Context, _ *sql.Tx, _ map[string]string) error {
		handled <- consumer.Message(ctx).ID.String()
		return nil
	})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := c.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	for range 2 {
		await.True(t, "a 204 for a body that is no event", func() bool { return post(t, s, "garbage").Code == 204 })
	}
	p, ms := open(t, serve(t, s.ServeHTTP).URL, webhook.Config{Secrets: []string{secretOld}}), messages(2)
	ms[1].Key = ms[0].Key
	for _, i := range []int{0, 0, 1} {
		await.NoError(t, "the source to accept a message", func(ctx context.Context) error { return first(p.Publish(ctx, ms[i:i+1])) })
	}
	await.True(t, "two messages to be handled", func() bool { return len(handled) >= 2 })
	if a, b := <-handled, <-handled; a != ms[0].ID.String() || b != ms[1].ID.String() {
		t.Errorf("handled %s and %s; want %s and %s", a, b, ms[0].ID, ms[1].ID)
	}
	await.NoError(t, "the garbage to be dead", func(ctx context.Context) error {
		stats, err := o.Stats(ctx)
		if err == nil && stats.Dead != 1 {
			err = fmt.Errorf("%d messages are dead; want 1", stats.Dead)
		}
		return err
	})
}

func TestScheduledJobEndsUnderTraffic(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		s := newSource(t, webhook.SourceConfig{})
		c, err := consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{
			Name: "billing", Source: s, Logger: slog.New(slog.DiscardHandler),
			Receive: receive.Config{Plain: true}, Relay: relay.Config{UntilEmpty: true},
		})
		if err != nil {
			t.Fatal(err)
		}
		var accepted, handled atomic.Int64
		consumer.Handle(c, outbox.Event[int]{Type: "billing"}, func(context.Context, *sql.Tx, int) error {
			handled.Add(1)
			return nil
		})
		var sender sync.WaitGroup
		sender.Go(func() {
			for n := 0; backoff.Sleep(ctx, 3*time.Second); n++ {
				if post(t, s, fmt.Sprint(n)).Code < 300 {
					accepted.Add(1)
				}
			}
		})
		err = c.Run(ctx)
		cancel()
		sender.Wait()
		if err != nil || accepted.Load() == 0 || handled.Load() < accepted.Load() {
			t.Errorf("Run returned %v after %d of %d accepted messages, want nil after all", err, handled.Load(), accepted.Load())
		}
	})
}
