package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/receive"
)

// SourceConfig configures a [Source]. The zero value works.
type SourceConfig struct {
	// Queue names the queue to read. The source declares it if it is missing. Default: the consumer's name.
	Queue string
	// Exchange names an existing exchange. The source binds the queue to it, and never removes a binding.
	// Default: none, so the queue gets the messages that are sent to its name.
	Exchange string
	// RoutingKeys are the keys of the bindings. Default: "#", which selects all messages of a topic or
	// fanout exchange. A direct exchange needs its keys.
	RoutingKeys []string
	// SingleInstance reads any classic or quorum queue, and logs a warning where the source would refuse it. Run only one
	// instance. It waits while the queue has another consumer. To count those it may open a second connection,
	// as it also does if it cannot read the queue's arguments. Default: off.
	SingleInstance bool
	// Logger gets a warning for each queue setting that may lose or reorder messages. Default: [slog.Default].
	Logger *slog.Logger
}

// Source is a [receive.Source] that reads a RabbitMQ queue. One instance is active, and the others stand by.
type Source struct {
	cfg     SourceConfig
	servers *serverList
	options amqp.Config
	warned  sync.Map
	// flagsTaken counts the losses that the source has reported for a flag.
	flagsTaken atomic.Int64
}

// NewSource returns a source. It takes servers and options as [Connect] does, and does no I/O.
func NewSource(servers string, cfg SourceConfig, options amqp.Config) (*Source, error) {
	list, err := parseServers(servers)
	if err != nil {
		return nil, fmt.Errorf("rabbitmq source: %w", err)
	}
	names := append([]string{cfg.Queue, cfg.Exchange}, cfg.RoutingKeys...)
	switch {
	case cfg.Exchange == "" && len(cfg.RoutingKeys) > 0:
		return nil, errors.New("rabbitmq source: SourceConfig.RoutingKeys needs SourceConfig.Exchange: name the exchange")
	case slices.ContainsFunc(names, func(name string) bool { return len(name) > maxShortString }):
		return nil, fmt.Errorf("rabbitmq source: a name in SourceConfig.Queue, SourceConfig.Exchange or SourceConfig.RoutingKeys has more than %d bytes: shorten it", maxShortString)
	case strings.HasPrefix(cfg.Queue, "amq."):
		return nil, fmt.Errorf(`rabbitmq source: SourceConfig.Queue is %q, but the server reserves names that begin with "amq.": choose another`, cfg.Queue)
	}
	cfg.RoutingKeys = names[2:]
	if cfg.Exchange != "" && len(cfg.RoutingKeys) == 0 {
		cfg.RoutingKeys = []string{"#"}
	}
	return &Source{cfg: cfg, servers: list, options: options}, nil
}

// String implements [receive.Source].
func (s *Source) String() string {
	text := strings.TrimSpace("RabbitMQ queue " + s.cfg.Queue)
	if s.cfg.Exchange != "" {
		text += " on exchange " + s.cfg.Exchange
	}
	return text
}

// Receive implements [receive.Source].
func (s *Source) Receive(ctx context.Context, sink receive.Sink) error {
	passthrough.CheckSink(ctx, sink)
	cfg := s.cfg
	cfg.Queue, cfg.Logger = cmp.Or(cfg.Queue, sink.Consumer()), cmp.Or(cfg.Logger, slog.Default())
	r := &reader{SourceConfig: cfg, sink: sink, valve: newValve(), connect: s.connect, warned: &s.warned, flagsTaken: &s.flagsTaken}
	var err error
	r.conn, err = s.connect(ctx, r.valve)
	if err == nil {
		err = r.run(ctx)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case isCode(err, amqp.AccessRefused) && r.conn != nil:
		err = fmt.Errorf("%w: grant the user that permission, or renew its token", err)
	}
	return fmt.Errorf("rabbitmq source: queue %q: %w", cfg.Queue, err)
}

// connect opens a connection. The client cannot cancel a login, so connect abandons it when ctx ends.
func (s *Source) connect(ctx context.Context, v *valve) (*connection, error) {
	result := make(chan dialing)
	go func() {
		conn, err := s.servers.dial(s.options, "outbox receiver", v)
		select {
		case result <- dialing{conn: conn, err: err}:
		case <-ctx.Done():
			if err == nil {
				conn.close()
			}
		}
	}()
	select {
	case d := <-result:
		return d.conn, d.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
