package webhook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// Publish posts the messages sequentially. When ctx ends, the remaining messages fail. It does
// not try an unreachable host again within the call.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	errs := make([]error, len(messages))
	c := call{p: p, away: make(map[string]error)}
	for i := range messages {
		m := &messages[i]
		to, err := p.find(ctx, m.Topic)
		if err != nil {
			errs[i] = fmt.Errorf("webhook publisher: topic %q: %w", m.Topic, err)
		} else if err := c.publish(ctx, to, m); err != nil {
			errs[i] = fmt.Errorf("webhook publisher: topic %q: host %s: %w", m.Topic, to.url.Host, err)
		}
	}
	return errs
}

// call is one call of Publish.
type call struct {
	p      *Publisher
	away   map[string]error // the errors of unreachable hosts, by host
	waited bool             // whether the call has had to wait for a slot
}

// publish posts a message when its host has a free slot.
func (c *call) publish(ctx context.Context, to target, m *relay.Message) error {
	host := hostOf(to.url)
	if err := c.away[host]; err != nil {
		return err
	}
	if err := c.p.urls.check(to.url); err != nil {
		return err // fail before taking a slot from the host's other endpoints
	}
	err := context.Cause(ctx)
	if err == nil {
		name := flowName{relay.FromContext(ctx), m.Topic, c.p.stalls.history(ctx, m)}
		var waited bool
		waited, err = c.p.gates.of(host).pass(ctx, name, func() error {
			return c.p.stalls.watch(m, func() error { return c.p.post(ctx, to, m) })
		})
		// A stalled message usually has to wait. If that excused its timeout, Config.CountTimeouts would never end it.
		c.waited = c.waited || waited && name.history != stalled
	}
	if c.waited && ctx.Err() != nil && !relay.IsPermanent(err) {
		err = relay.Backpressure(err) // waiting for a slot shortened the request's timeout
	}
	if relay.IsUnavailable(err) && !isLocal(err) {
		c.away[host] = err
	}
	return err
}

// post sends one message. Its errors omit the URL, whose path and query may be secret, and the
// response body, which may echo the message.
func (p *Publisher) post(ctx context.Context, to target, m *relay.Message) error {
	if p.closed.Load() {
		return relay.Unavailable(waves.ErrClosed)
	}
	if err := p.urls.check(to.url); err != nil {
		return err // the URL was paused while this message waited for a slot
	}
	permit := passthrough.PermitOf(ctx)
	if !permit.Valid(m.Deadline) {
		return passthrough.ErrRecalled
	}
	authorization, keys, err := p.credentials(ctx)
	if err != nil {
		return relay.Unavailable(err)
	}
	header, body, err := p.encode(m, authorization)
	if err != nil {
		return relay.Permanent(err)
	}
	if len(to.keys) == 0 {
		to.keys = keys
	}
	to.endpointID = cmp.Or(to.endpointID, p.endpointID)
	if err := to.sign(header, body); err != nil {
		return localError{relay.Backpressure(fmt.Errorf("sign the request: %w", err))}
	}
	answering, cancel := context.WithCancel(ctx)
	defer cancel()
	var connected, recalled atomic.Bool
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { connected.Store(false) }, // net/http retries if an idle connection fails
		GotConn: func(info httptrace.GotConnInfo) {
			connected.Store(true)
			allowed := permit.Use(m.Deadline) // connecting may have taken long
			if !allowed {
				recalled.Store(true)
				abort(info.Conn, cancel)
			}
		},
	}
	request, err := http.NewRequestWithContext(httptrace.WithClientTrace(answering, trace), http.MethodPost, to.url.String(), bytes.NewReader(body))
	if err != nil {
		return relay.Permanent(secret.RedactURL(err))
	}
	request.Header = header
	answer, err := p.client.Do(request)
	if err != nil && recalled.Load() {
		return passthrough.ErrRecalled
	}
	if err != nil {
		err = secret.RedactURL(err)
		unsent := errors.As(err, new(unsentError))
		if ctx.Err() == nil && (unsent || !connected.Load()) {
			// Nothing was sent, so the message is not at fault.
			return relay.Unavailable(err)
		}
		return err // the outcome is unknown
	}
	drain(answer, cancel)
	return p.urls.record(m.Topic, to.url, answer)
}

// abort keeps a request from being written to its connection. HTTP/2 checks the context first, and
// shares the connection with other requests. HTTP/1 does neither.
func abort(conn net.Conn, cancel context.CancelFunc) {
	cancel()
	secure, ok := conn.(*tls.Conn)
	isHTTP2 := ok && secure.ConnectionState().NegotiatedProtocol == "h2"
	if conn != nil && !isHTTP2 {
		_ = conn.Close()
	}
}

// drain reads the response body so that the connection can be reused. It gives up on a long or
// slow body, since the status is already known.
func drain(answer *http.Response, cancel context.CancelFunc) {
	if answer.StatusCode != http.StatusSwitchingProtocols { // the body of a 101 response never ends
		enough := time.AfterFunc(drainTimeout, cancel)
		_, _ = io.CopyN(io.Discard, answer.Body, maxAnswer)
		enough.Stop()
	}
	_ = answer.Body.Close()
}

const (
	// maxAnswer limits how much drain reads.
	maxAnswer = 64 << 10
	// drainTimeout limits how long drain reads.
	drainTimeout = 200 * time.Millisecond
)
