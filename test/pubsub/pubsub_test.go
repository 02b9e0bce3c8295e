// Package pubsub_test tests package publish/pubsub on Google's emulator, behind a strict layer.
package pubsub_test

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/pubsub"
	"github.com/outbox-suite/outbox/test/internal/pubsubtest"
)

// TestEmulator holds all tests, so that they share one emulator. Each has its own strict layer. They wait most of the time, so
// all run at once.
func TestEmulator(t *testing.T) {
	emulator := pubsubtest.Emulator(t)
	for name, test := range map[string]func(*testing.T, *cloud){
		"Publisher": testPublisher, "Keys": testKeys, "Limits": testLimits, "Replay": testReplay, "NoSubscription": testNoSubscription,
		"Source": testSource, "NoDeliveryIsSpent": testNoDeliveryIsSpent, "Unordered": testUnordered, "Losses": testLosses,
	} {
		t.Run(name, func(t *testing.T) {
			if name != "Publisher" && name != "Source" {
				level.Long(t, "goes beyond the main promises")
			}
			t.Parallel()
			ca, config := cmdtest.Authority(t)
			roots, err := secret.ReadRoots(ca)
			must(t, err)
			test(t, &cloud{emulator, emulator.Front(t, config), &tls.Config{RootCAs: roots}})
		})
	}
}

// A cloud is the emulator with a strict layer that speaks TLS and HTTP/2.
type cloud struct {
	pubsubtest.Endpoint // the emulator itself
	strict              *pubsubtest.Strict
	tls                 *tls.Config
}

const token = "hunter2"

// bearer is a transport that sends a token.
type bearer struct {
	*http.Transport
	token atomic.Value
}

func (b *bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token.Load().(string))
	return b.Transport.RoundTrip(r)
}

func (c *cloud) login() *bearer {
	b := &bearer{Transport: pubsub.NewTransport()}
	b.TLSClientConfig = c.tls.Clone()
	b.token.Store(token)
	return b
}

func newName() string { return "orders_" + rand.Text()[:10] }

// topic creates a topic, and a subscription with the same name.
func (c *cloud) topic(ctx context.Context) (string, error) {
	name := newName()
	return name, c.Create(ctx, name)
}

func (c *cloud) mustTopic(t *testing.T) string {
	t.Helper()
	name, err := c.topic(t.Context())
	must(t, err)
	return name
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
