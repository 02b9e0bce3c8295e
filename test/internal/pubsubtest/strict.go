package pubsubtest

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
)

// Strict is a proxy to the emulator. It refuses what Pub/Sub refuses and the emulator takes. It also plays the
// outages, because the emulator keeps no data when it is killed.
type Strict struct {
	// Address is the proxy's host:port.
	Address string
	// Deliveries counts the messages that pulls have returned, and Extensions the requests that have moved a deadline.
	Deliveries, Extensions atomic.Int64

	emulator Endpoint
	tls      *tls.Config
	expired  sync.Map // by token
	rules    sync.Map // by topic

	mu     sync.Mutex
	server *http.Server // nil while the proxy is down
}

// Front starts a strict proxy, which ends with the test. With a TLS configuration it speaks HTTP/2, as Google does.
func (e Endpoint) Front(tb testing.TB, config *tls.Config) *Strict {
	tb.Helper()
	s := &Strict{Address: freeport.Address(freeport.For(tb)), emulator: e, tls: config}
	tb.Cleanup(func() { _ = s.Kill(context.Background()) })
	if err := s.Start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	return s
}

// Start listens again after Kill.
func (s *Strict) Start(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", s.Address)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(s.serve), TLSConfig: s.tls.Clone(), ReadHeaderTimeout: time.Hour, ErrorLog: log.New(io.Discard, "", 0)}
	listening := make(chan struct{})
	server.BaseContext = func(net.Listener) context.Context { // from here on, Close closes the listener
		close(listening)
		return context.WithoutCancel(ctx)
	}
	go func() {
		if s.tls != nil {
			_ = server.ServeTLS(listener, "", "")
		} else {
			_ = server.Serve(listener)
		}
	}()
	<-listening
	s.server = server
	return nil
}

// Kill closes the listener and all connections.
func (s *Strict) Kill(context.Context) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server != nil {
		err, s.server = s.server.Close(), nil
	}
	return err
}

// Expire makes the proxy refuse a token.
func (s *Strict) Expire(token string) { s.expired.Store("Bearer "+token, true) }

// Refuse makes the proxy ask rule before each publish to a topic, as for a quota. A nil result lets the request pass.
func (s *Strict) Refuse(topic string, rule func() *Refusal) {
	s.rules.Store("/v1/projects/"+Project+"/topics/"+topic+":publish", rule)
}

func (s *Strict) serve(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", "application/json")
	if refusal := s.refusal(r, body); refusal != nil {
		w.WriteHeader(refusal.Code)
		_ = json.NewEncoder(w).Encode(map[string]any{"error": refusal})
		return
	}
	code, answer, err := s.emulator.exchange(context.WithoutCancel(r.Context()), r.Method, r.URL.RequestURI(), body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if subscription, is := strings.CutSuffix(r.URL.EscapedPath(), ":pull"); is {
		s.notePull(r.Context(), subscription, answer)
	} else if strings.HasSuffix(r.URL.Path, ":modifyAckDeadline") {
		s.Extensions.Add(1)
	}
	w.WriteHeader(code)
	_, _ = w.Write(answer) //nolint:gosec // it is JSON
}

func (s *Strict) refusal(r *http.Request, body []byte) *Refusal {
	if _, expired := s.expired.Load(r.Header.Get("Authorization")); expired {
		return &Refusal{http.StatusUnauthorized, "UNAUTHENTICATED", "the token has expired"}
	}
	refusal := judge(r.URL.Path, body)
	value, _ := s.rules.Load(r.URL.Path)
	if rule, has := value.(func() *Refusal); has && refusal == nil {
		return rule()
	}
	return refusal
}

// notePull counts the messages of a pull. The emulator lets a pull take messages long after its client has gone. To
// save time, their deadline then ends in a second. Returning them at once would make the emulator reorder them.
func (s *Strict) notePull(ctx context.Context, subscription string, answer []byte) {
	var p pulled
	_ = json.Unmarshal(answer, &p) // an error has no messages
	s.Deliveries.Add(int64(len(p.ReceivedMessages)))
	if ctx.Err() != nil && len(p.ReceivedMessages) > 0 {
		body, _ := json.Marshal(map[string]any{"ackIds": p.ackIDs(), "ackDeadlineSeconds": 1})
		_, _, _ = s.emulator.exchange(context.WithoutCancel(ctx), http.MethodPost, subscription+":modifyAckDeadline", body)
	}
}
