// Package webhook posts messages to HTTP endpoints, one per request. A [Source] receives them.
//
// # What an endpoint gets
//
// Each message is a CloudEvent 1.0 with the attributes of package cloudevents, plus
// partitionkey, which repeats the key. In structured mode, the default, the body is the event
// in JSON. In binary mode the body is the exact payload, Content-Type is its type, and the
// attributes are percent-encoded headers with the prefix ce-; ce-nodata is true for a nil
// payload. A message falls back to structured mode if its content type is not a valid header or
// denotes an event. The headers traceparent, tracestate and those in Config.PlainHeaders are
// also sent as request headers. [Decode] reads both modes.
//
// Those attributes tell much about the sender: sequence, for example, counts the messages of all
// topics. Endpoints outside your organization should get the minimal event; see Config.Minimal. [NewLookup]
// sends it by default.
//
// In the minimal event, the attribute source is always Config.Source, never the relay's. The id is still the message's
// own, so that you can find a message that a customer asks about; a generated id holds a time and random bits.
// webhook-id is that id even for a replay, so an endpoint drops a replay that it has seen. The order of each key,
// Config.Header, Config.Credentials and the signature still apply.
//
// Structured mode may remove white space between the tokens of a JSON payload. Binary mode may
// exceed the 8 KiB of headers that many servers allow.
//
// Each request has a webhook-id, which changes only for a replay, and a webhook-timestamp, the
// time of the attempt. With Config.Secrets, webhook-signature signs both and the body as
// Standard Webhooks specifies; [Verify] checks it. In binary mode the attributes are outside
// the body, so they are not signed. An HMAC signature has the version v1. An ed25519 key signs
// with the specification's v1a, and with Config.EndpointID also with v2a, the only one that the Standard Webhooks
// libraries 1.4 check.
//
// # What its answer means
//
//   - 2xx: accepted.
//   - 400, 410, 413, 415 and 422: [relay.Permanent]. The message is dead at once.
//   - 410 with Config.GonePause: [relay.Backpressure]. The publisher sends nothing more to
//     that URL, as Standard Webhooks asks, and its messages wait.
//   - 429: the message waits, and never loses an attempt. With Retry-After, the publisher sends
//     nothing to that URL for that long. Without it, the answer is [relay.Backpressure], and
//     lowers the host's concurrency.
//   - 502 to 504 with Retry-After: [relay.Unavailable]. The publisher sends nothing
//     to the host for that long.
//   - 502 to 504, or no connection: [relay.Unavailable].
//   - no answer in time: an outage, or with Config.CountTimeouts a failed attempt.
//   - 3xx and other 4xx: [relay.Unavailable] for 30 seconds. After that, a failed attempt, so that
//     a few refused messages cannot hold up the others. The 30 seconds start again once the URL
//     has given no such answer for ten minutes. Redirects are not followed.
//   - other 5xx, or no answer on a connection: a failed attempt, because the message may
//     be the cause. By default a relay retries for about three days.
//
// Retry-After counts for up to a year, or an hour with [NewLookup]. With other answers than 429 and 502 to 504, it
// delays only the message, up to relay.Config.RetryMax, and costs it an attempt. A response's body is never logged or stored.
//
// With [Hosts], a 3xx or 4xx answer concerns only its URL, so the host's other URLs go on, and each topic has its
// own 30 seconds. If a host has one quota for all its URLs, give it a rate limit. To end messages that
// always get a 429, give them a TTL.
//
// # Allowed addresses
//
// To prevent server-side request forgery, the publisher connects only to public addresses and
// those in Config.Allow. It checks the address at connection time, so DNS rebinding cannot
// bypass the check. Config.Transport turns the check off.
//
// A proxy may have any address. With one, the publisher still checks literal addresses, but the
// proxy resolves names and must check them itself. Names must then be ASCII (xn--), since other
// characters could disguise an address.
//
// # Order and concurrency
//
// The relay has one message per key in flight. It passes one message in each call, so
// relay.Config.PublishTimeout bounds each request.
//
// Each host gets Config.MinConcurrency requests at a time at first. The number rises while
// the host keeps up, as far as the relay's Workers times PublishConcurrency. It falls when
// answers slow down or fail. A message waits for its turn for up to half of its timeout, and its request gets
// the rest. If it then runs out of time, it gets [relay.Backpressure], which costs no attempt.
//
// Relays that share a publisher take turns, and so do the topics of each relay. A topic counts as
// slow for a relay if its requests take over a second. Slow topics share a separate concurrency
// limit, so they do not hold up the other topics.
//
// It takes two slow requests to make a topic slow, and one quick answer to end that. A request that lasts
// over a second frees its slot in the quick topics' limit, so the host can get more than the sum of both
// limits. Many topics that slow down together delay the others once: with the defaults, 40 such topics
// cause a delay of ten seconds.
//
// A topic's new messages and its retries count as two topics. Messages that have lately failed after more than a second
// get only half of the slow topics' slots, so a few that always time out leave room for the others.
// Until each has had its first request, they compete with the others, and a message that gets no slot may be
// overtaken by those of other keys. A higher Config.MinConcurrency shortens that time.
package webhook

// Where to change what:
//
//	publish.go, probe.go              sending, and checking an endpoint
//	event.go, minimal.go              what a request holds, without and with Config.Minimal
//	sign.go, keys.go, credentials.go  signatures and logins
//	lookup.go, chooser.go             finding a topic's endpoint, for NewLookup and for NewHosts
//	guard.go                          which addresses are allowed
//	answer.go                         what an HTTP status means
//	urls.go                           what an answer does to later messages
//	gate.go, window.go                how many requests a host gets at a time
//	queue.go, stall.go                which request gets a host's next slot
//	source.go, delivery.go            receiving

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

// Mode is how an event is put into a request.
type Mode int

const (
	// Structured puts the whole event in the body, as JSON. It is the default.
	Structured Mode = iota
	// Binary puts the payload in the body and the attributes in headers.
	Binary
)

// Config configures a publisher. The zero value works.
type Config struct {
	// Source is the source attribute of every event. Default: [cloudevents.DefaultSource].
	Source string
	// Mode is how an event is put into a request. Default: [Structured].
	Mode Mode
	// Minimal sends only what an endpoint outside your organization needs: the payload, and the event's id, source,
	// type, time and content type. The topic, the key, the message's headers and all counters stay private, so
	// PlainHeaders must be empty. A [Source] gets no key, so its consumer handles the messages in any order.
	// Default: false, but [NewLookup] implies it unless Full is set.
	Minimal bool
	// Full makes [NewLookup] send the whole event, as [New] and [NewHosts] do. Set it only if all endpoints are
	// your own services. Default: false.
	Full bool
	// Secrets sign every request. Each adds a signature, so secrets can be rotated. An HMAC
	// secret is whsec_ and the base64 of 24 to 64 bytes. An ed25519 key is whsk_ and the base64
	// of its 32-byte seed, or of the seed and the public key. Default: no signature.
	Secrets []string
	// EndpointID is an id without dots that you choose, and give to the endpoint with the public key. Each ed25519
	// key then adds a v2a signature, which is valid only for that id. With [NewHosts], all URLs share the id;
	// [NewLookup] can give each its own. Default: none.
	EndpointID string
	// Header is sent with every request, for example an Authorization. Default:
	// none.
	Header http.Header
	// Credentials is called concurrently, before each request, for credentials that
	// change. An error makes the endpoint [relay.Unavailable] and is logged, so it must
	// hold no secret. Default: none.
	Credentials func(context.Context) (Credentials, error)
	// PlainHeaders names the message headers that are also sent as request headers; "*" names all. They
	// are not signed. They never replace an entry of Header, or a header that HTTP uses for routing,
	// framing or authentication. Default: only traceparent and tracestate.
	PlainHeaders []string
	// MinConcurrency is the initial and the lowest limit on concurrent requests to one
	// host. Slow topics have a second such limit. Default: 4.
	MinConcurrency int
	// GonePause is how long the publisher sends nothing to a URL that has answered 410 Gone.
	// Its messages wait and lose no attempts. [Publisher.Resume] ends the pause early. Default:
	// no pause; a 410 makes its message dead.
	GonePause time.Duration
	// CountTimeouts makes a request that exceeds relay.Config.PublishTimeout cost an attempt. A message that is always too
	// slow then becomes a dead letter, but so do all messages of an endpoint that hangs for long enough.
	// Default: a timeout is an outage, which costs none.
	CountTimeouts bool
	// Allow lists the non-public addresses that may be reached. Default: none.
	Allow []netip.Prefix
	// TLS configures https connections. Default: the system's certificates.
	TLS *tls.Config
	// Proxy says which proxy a request goes through, if any. Default:
	// [http.ProxyFromEnvironment].
	Proxy func(*http.Request) (*url.URL, error)
	// Transport replaces the package's transport, so Allow, TLS and Proxy no longer apply. It
	// must report connections through net/http/httptrace, as [http.Transport] does. Default:
	// none.
	Transport http.RoundTripper
}

// Publisher posts to one endpoint. It is safe for concurrent use and does not
// keep order by itself.
type Publisher struct {
	mode       Mode
	minimal    bool
	source     string
	header     http.Header
	keys       []key
	endpointID string
	renew      func(context.Context) (Credentials, error)
	plain      []string
	gates      gates
	urls       urls
	stalls     stalls
	class      relay.Class
	client     *http.Client
	endpoint   func(topic string) (*url.URL, error)
	url        *url.URL   // nil if it depends on the topic
	directory  *directory // nil without NewLookup
	chooser    *chooser   // nil without NewHosts
	own        *transport // nil with Config.Transport
	closed     atomic.Bool
}

// Hosts is a [Publisher] to several endpoints. Each host is a destination with its own circuit
// breaker. While a host is unavailable, its messages are parked and the other hosts continue.
type Hosts struct{ *Publisher }

var (
	_ relay.Destinations = Hosts{}
	_ relay.Classifier   = (*Publisher)(nil)
	_ relay.Prober       = (*Publisher)(nil)
	_ relay.Retrier      = (*Publisher)(nil)
)

// New returns a publisher that posts to an http or https URL. User and password
// in it become basic authentication. An error does not show the URL, which may
// hold a secret.
func New(endpoint string, cfg Config) (*Publisher, error) {
	u, err := parse(endpoint)
	if err != nil {
		return nil, fmt.Errorf("webhook publisher: %w", err)
	}
	p, err := newPublisher(cfg)
	if err != nil {
		return nil, err
	}
	if p.own != nil {
		if err := p.own.checkLiteral(u); err != nil {
			return nil, fmt.Errorf("webhook publisher: %w", err)
		}
	}
	p.url = u
	p.urls.single = true
	p.endpoint = func(string) (*url.URL, error) { return u, nil }
	return p, nil
}

// NewHosts returns a publisher that posts each message to endpoint(topic), a URL as for [New].
// An empty or invalid URL fails the message permanently. The function is called concurrently,
// at each attempt. The relay's loop calls it too, so use [NewLookup] if it can wait or fail.
//
// Like New, it sends the whole event. For endpoints outside your organization, set Config.Minimal.
func NewHosts(endpoint func(topic string) string, cfg Config) (Hosts, error) {
	p, err := newPublisher(cfg)
	if err != nil {
		return Hosts{}, err
	}
	p.chooser = &chooser{choose: endpoint}
	p.endpoint = p.chooser.current
	return Hosts{p}, nil
}

// Destination returns the host of the topic's endpoint, or "" if there is none. With [NewLookup], it is the
// host that a recent attempt has found.
func (h Hosts) Destination(topic string) string {
	u, err := h.endpoint(topic)
	if err != nil {
		return ""
	}
	return hostOf(u)
}

func hostOf(u *url.URL) string { return strings.ToLower(u.Host) }

func parse(endpoint string) (*url.URL, error) {
	u, err := url.Parse(secret.Trim(endpoint))
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		return nil, errors.New("url cannot be used: write it as https://host/path, with user and password percent-encoded")
	}
	if torn(u) {
		return nil, errors.New("url has an @ after its host, so its password may be cut short: percent-encode the password, and write any other @ as %40")
	}
	return u, nil
}

// torn reports whether an unescaped character may have made part of the user or password parse as the host. An @ in
// the path is not enough, since some services use one: the text before the path must also look like user:password.
func torn(u *url.URL) bool {
	host := u.Hostname()
	likeUser := host != u.Host && host != "localhost" && !strings.ContainsAny(host, ".:")
	return (u.User != nil || likeUser) && secret.Torn(u.String())
}

func newPublisher(cfg Config) (*Publisher, error) {
	source, err := event.Source(cfg.Source)
	errs := []error{err, checkEndpointID("Config.EndpointID", cfg.EndpointID)}
	if cfg.Mode != Structured && cfg.Mode != Binary {
		errs = append(errs, fmt.Errorf("Config.Mode must be Structured or Binary, got %d", cfg.Mode))
	}
	if cfg.Minimal && cfg.Full {
		errs = append(errs, errors.New("Config.Minimal and Config.Full exclude each other: set one"))
	}
	if cfg.Minimal && len(cfg.PlainHeaders) > 0 {
		errs = append(errs, errors.New("Config.Minimal sends none of a message's headers: leave out Config.PlainHeaders, and put what the endpoint needs in the payload"))
	}
	if cfg.MinConcurrency < 0 {
		errs = append(errs, fmt.Errorf("Config.MinConcurrency must be positive, got %d", cfg.MinConcurrency))
	}
	if cfg.GonePause < 0 {
		errs = append(errs, fmt.Errorf("Config.GonePause must be positive, got %v", cfg.GonePause))
	}
	keys, err := signingKeys(cfg.Secrets)
	if err != nil {
		errs = append(errs, fmt.Errorf("Config.Secrets: %w", err))
	}
	if err := checkHeader(cfg.Header); err != nil {
		errs = append(errs, fmt.Errorf("Config.Header: %w", err))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("webhook publisher: %w", err)
	}
	p := &Publisher{
		mode: cfg.Mode, minimal: cfg.Minimal, source: source, header: make(http.Header), keys: keys, endpointID: cfg.EndpointID,
		renew: cfg.Credentials, plain: slices.Clone(cfg.PlainHeaders),
		class: relay.Class{CountsTimeouts: cfg.CountTimeouts},
		gates: gates{least: cmp.Or(cfg.MinConcurrency, defaultConcurrency), hosts: make(map[string]*gate)},
		urls:  urls{gonePause: cfg.GonePause, longestDelay: 365 * 24 * time.Hour},
	}
	for name, values := range cfg.Header {
		for _, value := range values {
			p.header.Add(name, value)
		}
	}
	if p.header.Get("User-Agent") == "" {
		p.header.Set("User-Agent", "outbox-webhook")
	}
	through := cfg.Transport
	if through == nil {
		p.own = newTransport(cfg)
		through = p.own
	}
	p.client = &http.Client{
		Transport:     through,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return p, nil
}

// checkHeader refuses headers that cannot be sent. Errors never show a value.
func checkHeader(h http.Header) error {
	for name, values := range h {
		switch http.CanonicalHeaderKey(name) {
		case "Host", "Content-Length", "Content-Type", "Transfer-Encoding", "Trailer", "Connection":
			return fmt.Errorf("header %s cannot be set: leave it out", name)
		}
		if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }) {
			return fmt.Errorf("header %q: the name is not valid in HTTP", name)
		}
		if slices.ContainsFunc(values, func(v string) bool { return !fits(v) }) {
			return fmt.Errorf("header %s: its value has a line break, another control character, or bytes beyond ASCII", name)
		}
	}
	return nil
}

// fits reports whether value passes through an HTTP header unchanged.
func fits(value string) bool {
	return strings.TrimSpace(value) == value &&
		!strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' || r >= 0x7f })
}

// OneByOne implements [relay.Serial]: each message is a request of its own.
func (p *Publisher) OneByOne(string) bool { return true }

// Classify implements [relay.Classifier], for Config.CountTimeouts. Each topic is a class.
func (p *Publisher) Classify(_, _ string) relay.Class { return p.class }

// RetryDefaults implements [relay.Retrier]. With their random delays, the attempts span about three
// days, because an endpoint may stay broken over a weekend.
func (p *Publisher) RetryDefaults() (maxAttempts int, retryMax time.Duration) {
	return 160, time.Hour
}

// Close lets active requests finish and refuses new ones.
func (p *Publisher) Close() error {
	p.closed.Store(true)
	if p.own != nil {
		p.own.CloseIdleConnections()
	}
	return nil
}
