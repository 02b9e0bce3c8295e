package broker

import (
	"cmp"
	"crypto/tls"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/shop"
)

// A Source is where a receiver takes its messages from.
type Source struct {
	receive.Source
	// Endpoint is set if the messages come as requests.
	Endpoint *Endpoint
	// Subscription is set if they come from a producer's outbox.
	Subscription *Subscription

	log             *slog.Logger
	system, servers string
	group           string   // "" for the consumer's name
	reads           []string // the topics or streams that the group is limited to; nil if unknown
}

// An Endpoint is what a source needs served over HTTP.
type Endpoint struct {
	Address, Path string
	Handler       http.Handler
	TLS           *tls.Config // nil for plain text
}

// OpenSource returns the source for a URL. It connects to nothing. Errors never show the URL, which may hold a secret.
// The caller closes the pool of its Subscription, if it has one.
func OpenSource(p *cli.Process, url string, log *slog.Logger) (*Source, error) {
	url = secret.Trim(url)
	b := newURL(p, url)
	b.receives = true
	open := kindOf(url).source
	switch {
	case url == "":
		return nil, cli.Usagef("no source: set OUTBOX_FROM or give --from, one of\n%s", SourceForms())
	case HasSchemaName(url):
		return nil, cli.Usagef("%s does not work in a source: write the name", shop.SchemaName)
	case IsSubscription(url):
		return openSubscription(url)
	case kindOf(url).system == subscribersKind.system:
		return nil, cli.Usagef("subscribers: is for the producer's relay: give the producer's DSN, as in postgres://host/db#topics=orders")
	case open == nil || b.rest == "":
		return nil, cli.Usagef("source is unknown: use one of\n%s", SourceForms())
	}
	s := &Source{system: System(url), log: log}
	var err error
	s.Source, err = open(b, s)
	if err != nil {
		return nil, optionError(err)
	}
	if unordered, ok := s.Source.(receive.Unordered); ok && b.boolean("unordered", false) {
		s.Source = unordered.AllowUnordered()
	}
	if b.err != nil {
		return nil, cli.Usage(b.err)
	}
	s.servers = cmp.Or(s.servers, b.servers)
	return s, nil
}

// System returns the source's kind of broker, or its producer's engine.
func (s *Source) System() string { return s.system }

// NeedsName reports whether the source names its group, durable, queue or subscriber after the consumer.
func (s *Source) NeedsName() bool { return s.group == "" && s.Endpoint == nil }

// Shares reports whether s and other have one place at a broker or a producer, when they run for
// the consumers name and otherName. It compares only the URLs' text.
func (s *Source) Shares(name string, other *Source, otherName string) bool {
	sameBroker := s.system == other.system && strings.EqualFold(s.servers, other.servers)
	sameGroup := cmp.Or(s.group, name) == cmp.Or(other.group, otherName)
	if s.Endpoint != nil || !sameBroker || !sameGroup {
		return false
	}
	return len(s.reads) == 0 || len(other.reads) == 0 || slices.ContainsFunc(s.reads, func(topic string) bool { return slices.Contains(other.reads, topic) })
}
