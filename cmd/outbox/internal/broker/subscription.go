package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/operators/schemaglob"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// ErrOwnSource means that a receiver would read the outbox in which it stores.
var ErrOwnSource = cli.Usagef("the source is the consumer's own outbox: name the producer's, and give the consumer a prefix of its own; " +
	"if it is a copy, run outbox migrate --new-identity on the copy")

var subscribersKind = kind{
	system: "subscribers", schemes: []string{"subscribers"},
	publisherForm: form{"subscribers:", "no broker: subscribers read this outbox; see outbox subscribers"},
	publisher: func(b *brokerURL, _ string) (relay.Publisher, error) {
		if err := b.bare(); err != nil {
			return nil, err
		}
		return subscription.NewPublisher(), nil
	},
}

// A Subscription says which outbox a source reads, and what it takes from it.
type Subscription struct {
	Server database.Server
	Tables database.Target
	// Flags choose the producer in a suggested command. Default: those of its DSN.
	Flags string

	Topics []string
	Name   string // "" for the consumer's name
	Source string // the CloudEvents source
}

// IsSubscription reports whether a source's URL is a DSN.
func IsSubscription(url string) bool {
	dsn, _ := CutOptions(url)
	_, err := database.EngineOf(dsn)
	return err == nil
}

// ParseSubscription reads a producer's DSN with its options. The caller opens the server's pool. No error shows the DSN.
func ParseSubscription(url string) (*Subscription, error) {
	b := &brokerURL{receives: true}
	server, tables := b.parseDatabase(url, "topics", "name", "prefix", "schema", "source")
	s := b.subscription()
	s.Server, s.Tables, s.Source = server, database.At(server.DSN, tables), b.producersSource()
	return s, cli.Usage(b.err)
}

// ParseSubscriptionTo reads the options that follow the name of a shop's outbox. The caller adds all that its entry says.
func ParseSubscriptionTo(name, options string) (*Subscription, error) {
	b := &brokerURL{scheme: cli.Printable(name), receives: true}
	b.parseOptions(options, "topics", "name")
	s := b.subscription()
	return s, cli.Usage(b.err)
}

func (b *brokerURL) subscription() *Subscription {
	topics := slices.Compact(slices.Sorted(slices.Values(b.list("topics"))))
	if len(topics) == 0 {
		b.failf("option topics is missing: add the topics that the consumer gets, as in #topics=orders,refunds")
	}
	return &Subscription{Topics: topics, Name: b.options["name"]}
}

// openSubscription returns a source with a pool of its own.
func openSubscription(url string) (*Source, error) {
	s, err := ParseSubscription(url)
	if err != nil {
		return nil, err
	}
	if s.Server, err = database.OpenServer(s.Server.DSN); err != nil {
		return nil, cli.Usagef("from: %w", err)
	}
	source, err := s.Open()
	if err != nil {
		_ = s.Server.DB.Close() // it has no connection
	}
	return source, err
}

// Open returns the source. It connects to nothing, so the producer may be down.
func (s *Subscription) Open() (*Source, error) {
	if schemaglob.Is(s.Server.Engine.Dialect(), s.Tables.Schema) && strings.ContainsAny(s.Tables.Schema, "*?") {
		return nil, cli.Usagef("from: option schema is a pattern, but a source reads one outbox: name one schema")
	}
	producer, err := s.Server.Outbox(s.Tables)
	if err != nil {
		return nil, cli.Usagef("from: %w", err)
	}
	source, err := subscription.NewSource(producer, subscription.SourceConfig{Topics: s.Topics, Name: s.Name, Source: s.Source})
	if err != nil {
		return nil, optionError(err)
	}
	return &Source{Source: source, Subscription: s, system: s.Server.Engine.Name, servers: s.where(), group: s.Name}, nil
}

// where is equal for producers whose DSNs differ only in the login or the driver's options.
func (s *Subscription) where() string {
	server, site := s.Server.DSN, s.Server.Site()
	if path, _ := s.Server.Engine.Path(server); path != "" {
		server, _ = filepath.Abs(path)
	}
	return fmt.Sprintf("%q %q %q", cmp.Or(site.Server, server), cmp.Or(s.Tables.Schema, site.Schema), prefixOf(s.Tables))
}

func prefixOf(t database.Target) string { return cmp.Or(t.Prefix, outbox.DefaultPrefix) }

// Is reports whether the text of a DSN shows that it names the producer. s may be nil.
func (s *Subscription) Is(dsn string, tables database.Target) bool {
	return s != nil && s.Server.DSN == dsn && s.Tables.Schema == tables.Schema && prefixOf(s.Tables) == prefixOf(tables)
}

// Equal reports whether a reload may keep s in place of other, given the same URL. Either may be nil.
func (s *Subscription) Equal(other *Subscription) bool {
	if s == nil || other == nil {
		return s == other
	}
	return s.Server.DB == other.Server.DB && s.Is(other.Server.DSN, other.Tables) && s.Source == other.Source
}

// identityTimeout bounds how long a silent producer delays the comparison with the consumer's outbox.
const identityTimeout = 5 * time.Second

// For returns the source for the receiver of one outbox. Only a subscription needs to know that, so any other source
// is returned as it is. It fails with [ErrOwnSource] before the receiver can mark a producer's outbox as a consumer's.
func (s *Source) For(ctx context.Context, consumer *database.Opened) (*Source, error) {
	if s.Subscription == nil {
		return s, nil
	}
	g := guarded{Source: s.Source, from: s.Subscription, consumer: consumer}
	if err := g.check(ctx); errors.Is(err, ErrOwnSource) {
		return nil, err
	}
	bound := *s
	bound.Source = g
	return &bound, nil
}

// A guarded source checks its producer before each connection, and completes the advice in its errors.
type guarded struct {
	receive.Source
	from     *Subscription
	consumer *database.Opened
}

// Unwrap shows the receiver the source's optional interfaces.
func (g guarded) Unwrap() receive.Source { return g.Source }

// StartingAt implements [receive.Starter].
func (g guarded) StartingAt(t time.Time) receive.Source {
	if starter, ok := receive.As[receive.Starter](g.Source); ok {
		g.Source = starter.StartingAt(t)
	}
	return g
}

// Receive implements [receive.Source].
func (g guarded) Receive(ctx context.Context, sink receive.Sink) error {
	err := g.check(ctx)
	if err == nil {
		err = g.Source.Receive(ctx, sink)
	}
	return g.advise(ctx, err)
}

// check fails if the producer's file is missing, or if the producer may be the consumer's own outbox.
func (g guarded) check(ctx context.Context) error {
	server, tables := g.from.Server, g.from.Tables
	if err := server.Exists(); err != nil {
		return fmt.Errorf("producer: %w", g.place().AddressError(err))
	}
	if server.Engine.Name != g.consumer.Engine.Name || !strings.EqualFold(prefixOf(tables), g.consumer.Tables().Prefix) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	producer, err := tables.Bind(ctx, server.DB, server.Engine)
	switch {
	case err != nil:
		return fmt.Errorf("producer: %v", err) //nolint:errorlint // a receiver takes an outbox.Error for one of its own database
	case producer.Found.Identity != "" && producer.Found.Identity == g.consumer.Found.Identity:
		return ErrOwnSource
	}
	return nil
}

// advise points the commands in the error of a producer that is not ready at that producer. If its tables are missing,
// it names the schema's other outboxes.
func (g guarded) advise(ctx context.Context, err error) error {
	if !errors.Is(err, outbox.ErrNotReady) {
		return err
	}
	err = g.place().AddressError(err)
	if producer, failed := g.from.Tables.Bind(ctx, g.from.Server.DB, g.from.Server.Engine); failed == nil {
		own := "" // the consumer's own outbox is no advice
		if g.from.Server.Engine.Name == g.consumer.Engine.Name {
			own = g.consumer.Tables().Prefix
		}
		err = producer.Suggest(ctx, err, "the option prefix=", own)
	}
	return err
}

// place returns how a suggested command reaches the producer. The web page shows a receiver's errors, so it has no server's DSN.
func (g guarded) place() shell.Place {
	place := g.from.Tables.Place(g.from.Server.Engine)
	place.Flags = cmp.Or(g.from.Flags, g.from.Server.Engine.PageFlags(place))
	return place
}
