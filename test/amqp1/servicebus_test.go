package amqp1_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/amqp1"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/artemistest"
)

// A bus is Artemis behind TLS, with a stand-in for $cbs. It shows that tokens travel, not that Service Bus takes them.
type bus struct {
	artemis
	host string
	tls  *tls.Config

	mu     sync.Mutex
	claims map[string][]artemistest.Claim // by queue
	status map[string]int                 // by queue; the default is 202
}

func (b *bus) judge(c artemistest.Claim) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	queue := strings.TrimPrefix(c.Audience, "amqps://"+b.host+"/")
	b.claims[queue] = append(b.claims[queue], c)
	if status, ok := b.status[queue]; ok {
		return status
	}
	return http.StatusAccepted
}

func (b *bus) answer(queue string, status int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.status[queue] = status
}

func (b *bus) claimed(queue string) []artemistest.Claim {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.claims[queue])
}

func (b *bus) connect(t *testing.T, tokens amqp1.TokenFunc) *amqp1.Publisher {
	t.Helper()
	p, err := amqp1.ConnectServiceBus(b.host, tokens, amqp1.Config{MissingGrace: -1}, amqp.ConnOptions{TLSConfig: b.tls})
	must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// numbered returns tokens that all differ.
func numbered(life time.Duration) amqp1.TokenFunc {
	var n atomic.Int64
	return func(context.Context, string) (string, time.Time, error) {
		return fmt.Sprint("sesame-", n.Add(1)), time.Now().Add(life), nil
	}
}

func TestServiceBusTokens(t *testing.T) {
	level.Long(t, "starts a second Artemis, and waits for tokens to expire")
	b := &bus{artemis: artemis{artemistest.Start(t, "securityEnabled=false")}, claims: make(map[string][]artemistest.Claim), status: make(map[string]int)}
	ca, config := cmdtest.Authority(t)
	roots, err := secret.ReadRoots(ca)
	must(t, err)
	b.host, b.tls = b.WithTLS(t, config), &tls.Config{RootCAs: roots}
	b.AnswerClaims(t, b.judge)
	t.Run("KeySignsEachAddress", b.keySignsEachAddress)
	t.Run("RenewedUnasked", b.renewedUnasked)
	t.Run("Refused", b.refused)
	t.Run("Probed", b.probed)
	t.Run("FailedRenewal", b.failedRenewal)
	t.Run("UnknownCertificate", func(t *testing.T) {
		p, err := amqp1.ConnectServiceBus(b.host, numbered(time.Hour), amqp1.Config{}, amqp.ConnOptions{})
		must(t, err)
		defer p.Close()
		fails(t, publish(t, p, messages("orders", 1)...)[0], relay.IsUnavailable, "certificate")
	})
}

func (b *bus) keySignsEachAddress(t *testing.T) {
	p := b.connect(t, amqp1.SharedAccessKey("send only", "c2VzYW1l+/="))
	queues := []string{b.queue(t, "Orders"), b.queue(t, "shop/refunds")}
	for range 2 {
		accept(t, p, append(messages(queues[0], 2), messages(queues[1], 2)...)...)
	}
	for _, queue := range queues {
		b.holds(t, queue, 4)
		claims := b.claimed(queue)
		if len(claims) != 1 {
			t.Fatalf("queue %s had %d claims, want 1", queue, len(claims))
		}
		must(t, claims[0].Signed("send only", "c2VzYW1l+/="))
	}
}

func (b *bus) renewedUnasked(t *testing.T) {
	p, queue := b.connect(t, numbered(2*time.Second)), b.queue(t, "topic")
	accept(t, p, messages(queue, 1)...)
	await.True(t, "two renewals", func() bool { return len(b.claimed(queue)) >= 3 })
	if c := b.claimed(queue)[2]; c.Token != "sesame-3" || c.Type != "jwt" || c.Expiration == "" {
		t.Errorf("the third claim is %+v", c)
	}
	accept(t, p, messages(queue, 1)...)
	b.holds(t, queue, 2)
}

func (b *bus) probed(t *testing.T) {
	cfg := amqp1.Config{Address: func(string) string { return "only" }}
	p, err := amqp1.ConnectServiceBus(b.host, numbered(time.Hour), cfg, amqp.ConnOptions{TLSConfig: b.tls})
	must(t, err)
	defer p.Close()
	b.answer("only", http.StatusUnauthorized)
	_, err = p.Probe(t.Context())
	if text := fmt.Sprint(err); !strings.Contains(text, "token was refused") || strings.Contains(text, "sesame") {
		t.Errorf("got %v, want a refusal without the token", err)
	}
	b.answer("only", http.StatusAccepted)
	_, err = p.Probe(t.Context())
	must(t, err)

	// A login need not cover a made-up address.
	b.answer("outbox-probe", http.StatusUnauthorized)
	_, err = b.connect(t, numbered(time.Hour)).Probe(t.Context())
	must(t, err)
}

func (b *bus) refused(t *testing.T) {
	p, other := b.connect(t, numbered(time.Hour)), b.queue(t, "topic")
	for status, is := range map[int]func(error) bool{
		http.StatusUnauthorized: relay.IsBackpressure, http.StatusNotFound: relay.IsPermanent, http.StatusServiceUnavailable: relay.IsUnavailable,
	} {
		queue := b.queue(t, "topic")
		b.answer(queue, status)
		errs := publish(t, p, append(messages(queue, 1), messages(other, 1)...)...)
		fails(t, errs[0], func(err error) bool { return is(err) && !strings.Contains(err.Error(), "sesame") }, http.StatusText(status))
		must(t, errs[1])
		b.answer(queue, http.StatusOK)
		accept(t, p, messages(queue, 1)...)
		b.holds(t, queue, 1)
	}
}

// Nothing is sent once the last token has expired, and the publisher goes on with the next one.
func (b *bus) failedRenewal(t *testing.T) {
	var down atomic.Bool
	tokens, queue := numbered(2*time.Second), b.queue(t, "topic")
	p := b.connect(t, func(ctx context.Context, audience string) (string, time.Time, error) {
		if down.Load() {
			return "", time.Time{}, errors.New("the issuer is down")
		}
		return tokens(ctx, audience)
	})
	m := messages(queue, 1)[0]
	accept(t, p, m)
	down.Store(true)
	var err error
	repeats := 0
	await.True(t, "the token to expire", func() bool {
		repeats++
		err = publish(t, p, m)[0]
		return err != nil
	})
	fails(t, err, relay.IsUnavailable, "the issuer is down")
	down.Store(false)
	deliver(t, p, messages(queue, 1)[0])
	b.holdsDistinct(t, queue, 2, repeats)
}
