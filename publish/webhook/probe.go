package webhook

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"github.com/outbox-suite/outbox/relay"
)

// Probe implements [relay.Prober]. It connects to the endpoint and checks its certificate. It sends
// no request, because a receiver may act on any. With a proxy it only connects to the proxy. With
// Config.Transport or [Hosts] it contacts nothing. The summary says what was checked.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	switch {
	case p.url == nil:
		return relay.Broker{Summary: "webhooks by topic, not contacted yet"}, nil
	case p.own == nil || isSpecial(p.url.Hostname()): // only net/http converts a name to ASCII
		return relay.Broker{Summary: "webhook at " + p.url.Host + ", not contacted yet"}, nil
	}
	found, err := p.own.probe(ctx, p.url)
	if err != nil {
		return relay.Broker{}, fmt.Errorf("webhook publisher: host %s: %w", p.url.Host, err)
	}
	return relay.Broker{Summary: "webhook at " + p.url.Host + ", " + found}, nil
}

func (t *transport) probe(ctx context.Context, u *url.URL) (found string, err error) {
	proxy, err := t.proxy((&http.Request{Method: http.MethodPost, URL: u, Host: u.Host, Header: make(http.Header)}).WithContext(ctx))
	if err != nil { // err may show a password
		return "", errBadProxy
	}
	via, to := t.direct, u
	if proxy != nil {
		via, to = t.proxied, proxy
	}
	ports := map[string]string{"https": "443", "socks5": "1080", "socks5h": "1080"}
	conn, err := via.DialContext(ctx, "tcp", net.JoinHostPort(to.Hostname(), cmp.Or(to.Port(), ports[to.Scheme], "80")))
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	switch {
	case proxy != nil:
		return "not contacted yet; its proxy is reachable", nil
	case u.Scheme == "http":
		return "without TLS", nil
	}
	config := cmp.Or(via.TLSClientConfig.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	config.ServerName = cmp.Or(config.ServerName, u.Hostname())
	ctx, cancel := context.WithTimeout(ctx, via.TLSHandshakeTimeout)
	defer cancel()
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		return "", err
	}
	return tls.VersionName(secure.ConnectionState().Version), nil
}
