package broker

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// openWebhook returns a webhook publisher. The query belongs to the endpoint, so options
// follow a #, which is never sent. docs/publishers/webhook.md lists them.
func openWebhook(b *brokerURL, url, source string) (relay.Publisher, error) {
	url, query, _ := strings.Cut(url, "#")
	b.parseOptions(query, "allow", "authorization_file", "ca", "cert", "gone_pause", "key", "min_concurrency", "mode", "plain_headers", "secrets_file")
	if b.err != nil && strings.Contains(query, "@") { // the error may quote a part of the password
		return nil, fmt.Errorf("%s: what follows the # is not a list of known options: correct them, or percent-encode a # in the password", b.scheme)
	}
	cfg := webhook.Config{
		Source: source, Header: make(http.Header), PlainHeaders: b.list("plain_headers"), Allow: b.networks("allow"),
		TLS: b.tlsUnless("http"), MinConcurrency: b.number("min_concurrency"), GonePause: b.duration("gone_pause"),
	}
	switch b.options["mode"] {
	case "", "structured":
	case "binary":
		cfg.Mode = webhook.Binary
	default:
		b.failf("option mode: use structured or binary")
	}
	secrets := b.secret("secrets_file", "OUTBOX_WEBHOOK_SECRETS")
	authorization := b.secret("authorization_file", "OUTBOX_WEBHOOK_AUTHORIZATION")
	if b.err != nil {
		return nil, b.err
	}
	cfg.Secrets = strings.Fields(secrets.first) // New refuses bad values at the start
	if authorization.first != "" {
		cfg.Header.Set("Authorization", authorization.first)
	}
	cfg.Credentials = func(context.Context) (webhook.Credentials, error) {
		s, secretsErr := secrets.read()
		a, err := authorization.read()
		return webhook.Credentials{Authorization: a, Secrets: strings.Fields(s)}, cmp.Or(secretsErr, err)
	}
	return webhook.New(url, cfg)
}

// networks returns the comma-separated addresses and networks of an option.
func (b *brokerURL) networks(option string) (all []netip.Prefix) {
	if !b.has(option) {
		return nil
	}
	for part := range strings.SplitSeq(b.options[option], ",") {
		network, err := netip.ParsePrefix(part)
		if a, notOne := netip.ParseAddr(part); notOne == nil && a.Zone() == "" {
			network = netip.PrefixFrom(a, a.BitLen())
		} else if err != nil {
			b.failf("option %s: give addresses such as 10.1.2.3, or networks such as 10.0.0.0/8, separated by commas", option)
		}
		all = append(all, network)
	}
	return all
}
