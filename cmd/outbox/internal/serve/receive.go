package serve

import (
	"cmp"
	"context"
	"flag"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/telemetry"
	"github.com/outbox-suite/outbox/ui"
)

// Receive is the command outbox receive.
var Receive = cli.Command{
	Name: "receive", Summary: "consume from a broker or an outbox, with deduplication",
	Keywords: "consume consumer subscribe inbox dedup dedupe deduplicate deduplication idempotency",
	Help: `
Takes messages from a broker or a producer's outbox, stores each once in a consumer's
own outbox, and only then acknowledges them. A relay on that outbox calls the service,
in order per key, with retries and dead letters. Any number of receivers may run.
--from takes these URLs:

` + broker.SourceForms() + `
Options for TLS and logins are those of --publish; see docs/deliver/publishers.md. The group,
durable or queue is named after the consumer. A new one starts at the oldest message.
One that exists goes on where it is, even with a new database or --start. Give
each consumer its own --prefix or --name, or they would split the messages. You
create the queues of SQS and the subscriptions of Pub/Sub yourself.

With a DSN, the consumer subscribes to that outbox, under its own name or the option
name. The options prefix and schema say where the producer's tables are, and source is
the CloudEvents source of its messages. The producer may be down at the start.

What cannot be decoded is stored too, and the relay makes it dead. A receiver decodes it
again when it starts with corrected settings, and after a requeue or an edit.
If the broker has lost messages, outbox status shows that until you acknowledge it.
The inbox table keeps each id for deduplication. It grows until the relay's
--inbox-retention purges it.

With a --producer for each outbox that sends it messages, a receiver mends a loss by
itself, as outbox catch-up would. It reads them only then, so they may be down at its
start.

` + broker.ProducerOptions + `

If the database is not ready at startup, it exits with 1. With --wait-for-database it
waits for one that is slow or unreachable. Later it waits out failures of the database
and the broker. SIGINT or SIGTERM stops it with 0.

With --http it serves /metrics, /healthz, /readyz (503: it takes no messages) and the
page, as outbox relay does. /readyz also fails while the backlog is full, unless the
outbox is paused. To receive and relay in one process, give an entry of a shop file
the setting "from"; see outbox config.`,
	Examples: `
  export OUTBOX_DSN=postgres://app@db/billing OUTBOX_PREFIX=billing
  outbox migrate
  outbox receive --from 'nats://localhost:4222?stream=ORDERS' &
  outbox relay --publish 'http://localhost:8080/events#allow=127.0.0.1' \
    --inbox-retention 720h

  OUTBOX_FROM='mysql://billing@db/shop#topics=orders,refunds' outbox receive`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Common flags", Names: "from name start producer"},
		{Title: "Receiver flags", Names: "max-backlog max-payload owner"},
		{Title: "Plain message flags", Names: "plain id-header key-header type-header body-field new-ids"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var c relayflags.Flags
		c.DefineReceive(fs)
		return func(ctx context.Context, p *cli.Process) error {
			h := &host{Flags: &c, p: p}
			return h.run(ctx, func() (fleet, error) { return &receiving{host: h}, nil })
		}
	},
}

// receiving is the fleet of outbox receive: one receiver and no relay.
type receiving struct {
	*host
	o        *database.Opened
	source   *broker.Source
	receiver *receive.Receiver
	database readiness.Database
	probed   *probedReceiver
}

func (r *receiving) open() (err error) {
	r.source, err = broker.OpenSource(r.p, cmp.Or(r.From, r.p.Getenv("OUTBOX_FROM")), r.logger)
	if err != nil {
		return err
	}
	if _, err := r.Target.Engine(r.p); err != nil && r.Target.DSN == "" && r.p.Getenv("OUTBOX_CONFIG") != "" {
		return cli.Usagef("%w; the receivers of a shop file run in outbox relay --config", err)
	}
	if r.source.Subscription.Is(r.Target.DSN, r.Target) {
		return broker.ErrOwnSource
	}
	if r.source.NeedsName() && r.Consumer() == "" {
		return cli.Usagef("the consumer has no name, so it could split the messages with another: give --name or --prefix, for example billing")
	}
	if e := r.source.Endpoint; e != nil { // it listens for good only once it can store
		l, err := listen(context.Background(), "from", e.Address)
		if err != nil {
			return err
		}
		_ = l.Close() // nothing was accepted
	}
	r.o, err = r.Target.Prepare(r.p)
	if err != nil {
		return err
	}
	if r.Connections > 0 {
		r.o.Limit(r.Connections)
	}
	if err := r.openProducers(); err != nil {
		return err
	}
	r.Receive.Owner, r.Receive.Logger = r.Relay.Owner, advising(r.logger, r.o.Place())
	_, err = receive.New(r.o.Outbox, r.Receive)
	return err
}

func (r *receiving) connect(ctx context.Context) (err error) {
	err = r.o.Connect(ctx, r.Target)
	if err == nil {
		r.receiver, err = receive.New(r.o.Outbox, r.Receive)
	}
	return err
}

func (r *receiving) close() {
	if r.o != nil {
		r.o.Close()
	}
	if r.source != nil && r.source.Subscription != nil {
		_ = r.source.Subscription.Server.DB.Close() // the source has ended
	}
	for _, from := range r.Receive.Producers {
		_ = from.Outbox.DB().Close() // it was only read
	}
}

func (r *receiving) measure(site *site) error {
	site.registry.MustRegister(collectors.NewDBStatsCollector(r.o.DB(), "outbox"))
	cfg := telemetry.Config{MeterProvider: site.provider}
	r.probed = &probedReceiver{Receiver: r.receiver, outbox: r.o.Outbox}
	_, err := telemetry.WatchReceiver(r.receiver, cfg) // it ends with the provider
	if err == nil {
		site.unwatch, err = telemetry.WatchTables(r.o.Outbox, cfg)
	}
	return err
}

func (r *receiving) page(_ context.Context, cfg ui.Config) (webPage, error) {
	cfg.Flags = r.o.PageFlags()
	page, err := ui.New(r.o.Outbox, cfg)
	return page, cli.Usage(err)
}

func (r *receiving) run(ctx context.Context) error {
	began := time.Now()
	source, err := r.source.For(ctx, r.o)
	if err != nil {
		return err
	}
	r.logger.InfoContext(ctx, "database is ready", "engine", r.o.Dialect().Name(), "server", r.o.Found.Server, "schema", r.o.Found.Schema, "lanes", r.o.Tables().Lanes)
	r.logger.InfoContext(ctx, broker.PurgeAdvice)
	if r.probed != nil {
		defer r.watchDatabase(ctx)()
	}
	if err := runReceiver(ctx, r.receiver, source, r.logger); err != nil {
		return err
	}
	s := r.receiver.State()
	r.logger.InfoContext(ctx, "receiver stopped", "stored", s.Stored, "duplicates", s.Duplicates, "undecodable", s.Undecodable,
		"took", time.Since(began).Round(time.Millisecond))
	return nil
}

// watchDatabase looks for the problems that probes report, until stop is called.
func (r *receiving) watchDatabase(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { r.database.Watch(ctx, r.o.Outbox) })
	return func() {
		cancel()
		watching.Wait()
	}
}

func (*receiving) wake(string) bool { return true }

// stuck returns "", since a receiver connects anew after every failure.
func (*receiving) stuck() string { return "" }

func (r *receiving) unready(ctx context.Context, _ string) string {
	return cmp.Or(problemOf(r.database.Check(ctx, r.o.Outbox)), r.probed.unready(ctx))
}
