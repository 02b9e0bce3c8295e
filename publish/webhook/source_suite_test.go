package webhook_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/backuptest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

func TestSource(t *testing.T) {
	level.Long(t, "runs the sources' suite")
	t.Parallel()
	instances := http.NewServeMux()
	address := serve(t, instances.ServeHTTP).Listener.Addr().String()
	s := newSender(t)
	dial := func(_ context.Context, addr, topic string) (receive.Source, error) {
		source, path := newSource(t, webhook.SourceConfig{}), "/"+uuid.NewString()
		instances.Handle(path, source)
		return subscriber{source, s, topic, "http://" + addr + path}, nil
	}
	suite.LongExceptMain(t, suite.Sources)
	sourcetest.Run(t, sourcetest.Target{
		Outbox: backuptest.Outbox, Backup: backuptest.Backup,
		New:       func(ctx context.Context, topic string) (receive.Source, error) { return dial(ctx, address, topic) },
		Topic:     newTopic,
		Publisher: func(context.Context) (relay.Publisher, error) { return s, nil },
		Send:      s.send,
		Network:   &sourcetest.Network{Address: address, New: dial},
		Secret:    secretNew, Patience: await.Patience,
	})
}

// sender takes the broker's place. Like a relay behind a load balancer, it posts each key's
// messages one after the other, each to any instance, until one accepts it.
type sender struct {
	t       *testing.T
	client  *http.Client
	posting sync.WaitGroup

	mu   sync.Mutex
	urls map[string][]string         // by topic
	last map[[2]string]chan struct{} // by topic and key; closed when the key's latest message is accepted
}

func newSender(t *testing.T) *sender {
	s := &sender{
		t: t, urls: make(map[string][]string), last: make(map[[2]string]chan struct{}),
		client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256, IdleConnTimeout: time.Second}},
	}
	t.Cleanup(s.posting.Wait)
	return s
}

// subscriber is an instance that gets requests while it receives, as if the load balancer checked its health.
type subscriber struct {
	*webhook.Source
	sender     *sender
	topic, url string
}

func (s subscriber) Receive(ctx context.Context, sink receive.Sink) error {
	s.change(func(urls []string) []string { return append(urls, s.url) })
	defer s.change(func(urls []string) []string {
		return slices.DeleteFunc(urls, func(url string) bool { return url == s.url })
	})
	return s.Source.Receive(ctx, sink)
}

func (s subscriber) change(f func(urls []string) []string) {
	s.sender.mu.Lock()
	defer s.sender.mu.Unlock()
	s.sender.urls[s.topic] = f(s.sender.urls[s.topic])
}

// Publish queues the requests that a real publisher makes.
func (s *sender) Publish(ctx context.Context, ms []relay.Message) []error {
	errs := make([]error, len(ms))
	for i, m := range ms {
		p, err := webhook.New("https://hooks.example", webhook.Config{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
			body, err := io.ReadAll(r.Body)
			s.queue(m.Topic, m.Key, r.Header, body)
			return &http.Response{StatusCode: http.StatusAccepted, Body: http.NoBody}, err
		})})
		if errs[i] = err; err == nil {
			errs[i] = errors.Join(p.Publish(ctx, ms[i:i+1])...)
		}
	}
	return errs
}

func (s *sender) send(_ context.Context, topic string, headers map[string]string, body []byte) error {
	h := http.Header{"Webhook-Id": {"msg_" + uuid.NewString()}}
	for name, value := range headers {
		h.Set(name, value)
	}
	s.queue(topic, "", h, body)
	return nil
}

func (s *sender) queue(topic, key string, h http.Header, body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, accepted := s.last[[2]string{topic, key}], make(chan struct{})
	s.last[[2]string{topic, key}] = accepted
	s.posting.Go(func() {
		defer close(accepted)
		if before != nil {
			<-before
		}
		for try := 1; s.t.Context().Err() == nil && !s.post(topic, h, body, backoff.Ceiling(try, time.Second, 8*time.Second)); try++ {
			backoff.Sleep(s.t.Context(), backoff.Ceiling(try, 20*time.Millisecond, time.Second))
		}
	})
}

// post tries each instance once, and reports whether one accepted the request.
func (s *sender) post(topic string, h http.Header, body []byte, timeout time.Duration) bool {
	s.mu.Lock()
	urls := slices.Clone(s.urls[topic])
	s.mu.Unlock()
	rand.Shuffle(len(urls), func(i, j int) { urls[i], urls[j] = urls[j], urls[i] })
	return slices.ContainsFunc(urls, func(url string) bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
		defer cancel()
		r, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
		r.Header = sign(s.t, h, body, time.Now())
		answer, err := s.client.Do(r)
		if err != nil {
			return false
		}
		_, _ = io.Copy(io.Discard, answer.Body)
		_ = answer.Body.Close()
		return answer.StatusCode == http.StatusNoContent
	})
}
