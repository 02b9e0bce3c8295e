package nats

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// The server does not answer a message that the user may not publish. It reports the
// violation on the connection instead.

// deniedSubject returns the subject that err forbids publishing to, or "".
func deniedSubject(err error) string {
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return ""
	}
	_, rest, _ := strings.Cut(err.Error(), "Publish to ")
	quoted, _ := strconv.QuotedPrefix(rest)
	subject, _ := strconv.Unquote(quoted)
	return subject
}

// noteDenial records a permission violation that the server reported on the publisher's own connection.
func (p *Publisher) noteDenial(err error) {
	if subject := deniedSubject(err); subject != "" {
		p.denied.Store(subject, true)
	} else if errors.Is(err, nats.ErrPermissionViolation) {
		p.deaf.Store(true)
	}
}

var errDeaf = errors.New("nats publisher: the user may not subscribe to its inbox: grant that, or set an inbox prefix that it may use, then restart")

// unanswered returns the error for a message that was sent and got no answer in time.
func (p *Publisher) unanswered(ctx context.Context, topic, subject string) error {
	if p.deaf.Load() {
		return relay.Unavailable(errDeaf)
	}
	if _, denied := p.denied.Load(subject); denied {
		return relay.Backpressure(fmt.Errorf("nats publisher: topic %q: the user may not publish to %q: grant the permission", topic, subject))
	}
	return p.ended(ctx, topic)
}

// untilDenied returns the context for a JetStream API request whose answer outlasts the call of ctx.
// It ends soon if the user may not make the request.
func (p *Publisher) untilDenied(ctx context.Context, request string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout)
	go func() {
		for backoff.Sleep(ctx, 50*time.Millisecond) {
			if p.mayNotAsk(request) {
				cancel()
			}
		}
	}()
	return ctx, cancel
}

// mayNotAsk reports whether the connection's last error says that the user may not make this JetStream API request.
func (p *Publisher) mayNotAsk(request string) bool {
	return strings.Contains(deniedSubject(p.conn.LastError()), ".API."+request)
}
