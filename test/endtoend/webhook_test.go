package endtoend

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// webhooks has a load balancer in the place of a broker. The query of its URL lists the consumers' addresses.
var webhooks = broker{name: "webhook", launch: launchBalancer, publisher: publishWebhook, source: sourceWebhook, litter: litterWebhook}

var (
	signingKey = []byte("a key of at least 24 bytes")
	secrets    = []string{"whsec_" + base64.StdEncoding.EncodeToString(signingKey)}
)

func launchBalancer(t *testing.T) (server, string) {
	t.Helper()
	address := func() string { return freeport.Address(freeport.For(t)) }
	endpoint := fmt.Sprintf("http://%s/?to=%s&to=%s", address(), address(), address())
	s := &proctest.Process{Args: []string{os.Args[0], "balancer", endpoint}}
	s.Launch(t)
	return s, endpoint
}

// serveBalancer connects to either consumer, and to the other if that one is down.
func serveBalancer(args []string) error {
	own := dsns.Parse(args[0])
	to := own.Query()["to"]
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: to[0]})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 100, DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		first := rand.IntN(2)
		if conn, err := new(net.Dialer).DialContext(ctx, network, to[first]); err == nil {
			return conn, nil
		}
		return new(net.Dialer).DialContext(ctx, network, to[1-first])
	}}
	return serve(own.Host, proxy)
}

// serve answers requests until the process ends.
func serve(address string, h http.Handler) error {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	if err == nil {
		go func() { panic((&http.Server{Handler: h, ReadHeaderTimeout: time.Minute}).Serve(l)) }()
	}
	return err
}

func publishWebhook(endpoint string) (relay.Publisher, error) {
	return webhook.New(endpoint, webhook.Config{Secrets: secrets, Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}})
}

func sourceWebhook(s spec) (receive.Source, error) {
	source, err := webhook.NewSource(webhook.SourceConfig{Secrets: secrets, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	return source, serve(dsns.Parse(s.URL).Query()["to"][s.Slot], source)
}

func litterWebhook(ctx context.Context, endpoint, _ string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(garbage))
	if err != nil {
		return err
	}
	now, mac := strconv.FormatInt(time.Now().Unix(), 10), hmac.New(sha256.New, signingKey)
	mac.Write(fmt.Appendf(nil, "garbage.%s.%s", now, garbage))
	r.Header.Set("Webhook-Id", "garbage")
	r.Header.Set("Webhook-Timestamp", now)
	r.Header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= 300 {
		return fmt.Errorf("the answer is %s", answer.Status)
	}
	return nil
}
