package webhook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/configerr"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/receive"
)

// SourceConfig configures a [Source]. Either Secrets or Unsigned is required.
type SourceConfig struct {
	// Secrets verify each request, as in [Verify]. One must match, so secrets can be rotated.
	Secrets []string
	// EndpointID is the id that the sender has given this endpoint. An ed25519 key then accepts only a v2a
	// signature for that id, so a request for another endpoint fails. Default: none, and it accepts v1a.
	EndpointID string
	// Unsigned accepts every request without a check. Something else must then authenticate the sender.
	Unsigned bool
	// Binary accepts signed requests in binary mode, although the signature does not cover their
	// attributes. Anyone who intercepts a request can then change its type or key, so use TLS. The message's id
	// comes from webhook-id, which is signed, so a recorded request still counts as a duplicate.
	Binary bool
	// Topic is the topic of a message that names none. Default: the consumer's name.
	Topic string
	// MaxBody is the largest body in bytes. Default: 8 MiB.
	MaxBody int64
	// Tolerance is how far a request's timestamp may differ from the local clock. Default: [DefaultTolerance].
	Tolerance time.Duration
	// Timeout is how long a request waits to be stored. Keep it below the sender's. Default: five seconds.
	Timeout time.Duration
	// Logger gets the reasons for refusals, at most one a minute for each status. Default: [slog.Default].
	Logger *slog.Logger
}

// Source receives webhooks. It is both a [receive.Source] and the [http.Handler] that takes the requests, on any path.
// Give its server a ReadTimeout. The answers are:
//
//   - 204: the message is stored, or was stored before. That includes a body that cannot be decoded.
//   - 401: the signature is wrong, too old or missing.
//   - 403: the request is in binary mode, and SourceConfig.Binary is not set.
//   - 405: the method is not POST.
//   - 408: the body is incomplete.
//   - 413: the body is larger than SourceConfig.MaxBody.
//   - 503 with Retry-After: no receiver runs the source, its database fails, or its backlog stays
//     full. The message may be stored all the same.
//
// Concurrent requests share a transaction. A key keeps its order, across any number of instances, if the sender
// waits for each 204 before it sends the key's next message. A relay does so, but the minimal event has no key; see Config.Minimal.
// The receiver then also derives another id from the attributes source and id. So a message that arrives both whole and
// minimal may be handled twice.
//
// The signature covers only the body, webhook-id and webhook-timestamp. The id of a plain message is its webhook-id.
// Headers that are named like credentials or signatures are not stored, and neither are those that route a request.
type Source struct {
	cfg     SourceConfig
	keys    []key
	session atomic.Pointer[session] // nil outside Receive
	logged  sync.Map                // when each status was last logged
}

var _ receive.Source = (*Source)(nil)

// session is one call of Receive.
type session struct {
	topic string
	// requests has no buffer, so a request that gives up leaves nothing behind.
	requests chan request
	ended    chan struct{}
}

type request struct {
	delivery receive.Delivery
	stored   chan bool
}

// NewSource returns a source. It checks cfg and does no I/O.
func NewSource(cfg SourceConfig) (*Source, error) {
	keys, err := decodeSecrets(cfg.Secrets)
	switch {
	case err != nil:
		err = fmt.Errorf("SourceConfig.Secrets: %w", err)
	case len(keys) == 0 && !cfg.Unsigned:
		err = errors.New("there is no secret: put the sender's in SourceConfig.Secrets, or set SourceConfig.Unsigned to accept requests from anyone")
	case len(keys) > 0 && cfg.Unsigned:
		err = errors.New("with SourceConfig.Unsigned, the secrets would protect nothing: remove one or the other")
	case cfg.EndpointID != "" && cfg.Unsigned:
		err = errors.New("with SourceConfig.Unsigned, nothing would check SourceConfig.EndpointID against a signature: remove one or the other")
	default:
		err = cmp.Or(
			checkEndpointID("SourceConfig.EndpointID", cfg.EndpointID),
			configerr.NotNegative("SourceConfig.MaxBody", cfg.MaxBody),
			configerr.NotNegative("SourceConfig.Tolerance", cfg.Tolerance),
			configerr.NotNegative("SourceConfig.Timeout", cfg.Timeout),
		)
	}
	if err != nil {
		return nil, fmt.Errorf("webhook source: %w", err)
	}
	cfg.Secrets, cfg.MaxBody = nil, cmp.Or(cfg.MaxBody, 8<<20)
	cfg.Timeout, cfg.Logger = cmp.Or(cfg.Timeout, 5*time.Second), cmp.Or(cfg.Logger, slog.Default())
	return &Source{cfg: cfg, keys: keys}, nil
}

// String implements [receive.Source].
func (s *Source) String() string {
	if s.cfg.Unsigned {
		return "unsigned webhooks"
	}
	return "signed webhooks"
}

// Receive implements [receive.Source]. It stores what [Source.ServeHTTP] takes.
func (s *Source) Receive(ctx context.Context, sink receive.Sink) error {
	now := &session{topic: cmp.Or(s.cfg.Topic, sink.Consumer()), requests: make(chan request), ended: make(chan struct{})}
	if !s.session.CompareAndSwap(nil, now) {
		return errors.New("webhook source: another receiver runs it already: make one for each")
	}
	defer close(now.ended)
	defer s.session.Store(nil)

	var reports sync.WaitGroup
	defer reports.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reports.Go(func() {
		for more := true; more; more = backoff.Sleep(ctx, 5*time.Second) {
			sink.Waiting(-1)
		}
	})
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case first := <-now.requests:
			if err := now.store(ctx, sink, first); err != nil {
				return err
			}
		}
	}
}

// store stores a request together with those that are waiting, and tells them the outcome.
func (s *session) store(ctx context.Context, sink receive.Sink, first request) error {
	deliveries, answers := []receive.Delivery{first.delivery}, []chan bool{first.stored}
	for more := true; more && len(deliveries) < receive.Batch; {
		select {
		case r := <-s.requests:
			deliveries, answers = append(deliveries, r.delivery), append(answers, r.stored)
		default:
			more = false
		}
	}
	err := sink.Store(passthrough.WithRecent(ctx), deliveries)
	for _, stored := range answers {
		stored <- err == nil
	}
	return err
}

// ServeHTTP takes one message. See [Source] for the answers.
func (s *Source) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "send webhooks with POST", http.StatusMethodNotAllowed)
		return
	}
	d, status, err := s.read(w, r)
	if err != nil {
		s.logRefusal(r.Context(), status, err)
		http.Error(w, err.Error(), status)
		return
	}
	stored := s.submit(r.Context(), d)
	if !stored {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "the message cannot be stored now: send it again", http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// read checks a request and returns its message, or else the status of the refusal.
func (s *Source) read(w http.ResponseWriter, r *http.Request) (d receive.Delivery, status int, err error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, s.cfg.MaxBody))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return d, http.StatusRequestEntityTooLarge, fmt.Errorf("the body has more than %d bytes: raise the source's max body", s.cfg.MaxBody)
	}
	if err != nil { // not 400, which tells a sender to give up
		return d, http.StatusRequestTimeout, errors.New("the body is incomplete: send it again")
	}
	if s.cfg.Unsigned {
		return deliveryOf(r.Header, body), 0, nil
	}
	if err := verify(r.Header, body, s.cfg.Tolerance, s.keys, s.cfg.EndpointID); err != nil {
		return d, http.StatusUnauthorized, err
	}
	if isBinary(r.Header) && !s.cfg.Binary {
		return d, http.StatusForbidden, errors.New("the signature does not cover the attributes in binary mode: send in structured mode, or set the source's option binary")
	}
	d = deliveryOf(r.Header, body)
	useSignedID(&d)
	return d, 0, nil
}

// submit passes a message to Receive, and reports whether it was stored in time. It never cancels a call
// of Store, since other requests share that.
func (s *Source) submit(ctx context.Context, d receive.Delivery) bool {
	now := s.session.Load()
	if now == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	d.Topic = now.topic
	r := request{d, make(chan bool, 1)}
	select {
	case now.requests <- r:
	case <-now.ended:
		return false
	case <-ctx.Done():
		return false
	}
	select {
	case stored := <-r.stored:
		return stored
	case <-ctx.Done():
		return false
	}
}

// logRefusal tells the operator what a sender may not show, since it ignores the body of an answer.
func (s *Source) logRefusal(ctx context.Context, status int, err error) {
	last, known := s.logged.LoadOrStore(status, time.Now())
	due := !known
	if at, _ := last.(time.Time); known && time.Since(at) >= time.Minute {
		due = s.logged.CompareAndSwap(status, last, time.Now()) // only one of several concurrent requests logs
	}
	if due {
		s.cfg.Logger.WarnContext(ctx, "webhook refused", "status", status, "error", err)
	}
}
