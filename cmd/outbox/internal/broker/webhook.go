package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var webhookKind = kind{
	system: "webhook", schemes: []string{"http", "https"}, publisher: openWebhook, source: webhookSource,
	publisherForm: form{"https://host/path", `one CloudEvent per request, http or https; accepted on 2xx;
options follow a #, as in #mode=binary&allow=10.0.0.0/8;
minimal=true hides keys, headers and counters from an outside endpoint;
endpoint_id=ID adds the ed25519 signature v2a`},
	sourceForm: form{"http://127.0.0.1:8081/path", `listens for webhooks, signed with OUTBOX_WEBHOOK_SECRETS or the
secrets_file as it is at startup; options follow a #: binary=true
accepts binary mode, unsigned=true unsigned requests; also max_body (8388608),
tolerance (5m), topic, endpoint_id, and for https:// cert and key`},
}

var webhookNames = optionNames{
	connection: "cert endpoint_id key secrets_file",
	publisher:  "allow authorization_file ca count_timeouts gone_pause min_concurrency minimal mode plain_headers",
	source:     "binary max_body tolerance topic unsigned",
}

// openWebhook returns a webhook publisher. The query belongs to the endpoint, so options
// follow a #, which is never sent. docs/deliver/brokers/webhook.md lists them.
func openWebhook(b *brokerURL, source string) (relay.Publisher, error) {
	url, query, _ := strings.Cut(b.scheme+":"+b.rest, "#")
	b.parseOptions(query, b.known(webhookNames)...)
	if b.err != nil && strings.Contains(query, "@") { // the error may quote a part of the password
		return nil, fmt.Errorf("%s: what follows the # is not a list of known options: correct them, or percent-encode a # in the password", b.scheme)
	}
	cfg := webhook.Config{
		Source: source, Header: make(http.Header), PlainHeaders: b.list("plain_headers"), Allow: b.networks("allow"),
		TLS: b.tlsUnless("http"), MinConcurrency: b.number("min_concurrency"), GonePause: b.duration("gone_pause"),
		CountTimeouts: b.boolean("count_timeouts", false), Minimal: b.boolean("minimal", false), EndpointID: b.options["endpoint_id"],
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

// webhookSource returns a source that listens at the URL. Without a path, it accepts any.
func webhookSource(b *brokerURL, s *Source) (receive.Source, error) {
	address, query, _ := strings.Cut(b.rest, "#")
	u, err := url.Parse(address)
	if err != nil || u.Port() == "" || strings.Contains(b.rest, "@") || u.RawQuery != "" {
		return nil, fmt.Errorf("%s: write the address to listen on as %[1]s://127.0.0.1:8081/path, with a port and without a user; options follow a #", b.scheme)
	}
	b.parseOptions(query, b.known(webhookNames)...)
	s.Endpoint = &Endpoint{Address: u.Host, Path: u.Path}
	_, pair := b.tlsFiles()
	switch {
	case (pair.read != nil) != (b.scheme == "https"):
		b.failf("https:// and the options cert and key go together: give all, or none")
	case pair.read != nil:
		s.Endpoint.TLS = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			renewed, err := pair.read()
			return &renewed, err
		}}
	}
	cfg := webhook.SourceConfig{
		Unsigned: b.boolean("unsigned", false), Binary: b.boolean("binary", false), Topic: b.options["topic"],
		MaxBody: int64(b.number("max_body")), Tolerance: b.duration("tolerance"), EndpointID: b.options["endpoint_id"], Logger: s.log,
	}
	if !cfg.Unsigned || b.has("secrets_file") { // the variable may be meant for a publisher
		cfg.Secrets = strings.Fields(b.secret("secrets_file", "OUTBOX_WEBHOOK_SECRETS").first)
		if len(cfg.Secrets) == 0 {
			b.failf("there is no secret to verify the sender: set OUTBOX_WEBHOOK_SECRETS, or add #secrets_file=PATH")
		}
	}
	if b.err != nil {
		return nil, b.err
	}
	source, err := webhook.NewSource(cfg)
	s.Endpoint.Handler = source
	return source, err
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
