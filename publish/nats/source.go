package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

// SourceConfig configures a [Source]. It needs Stream, Subjects or both.
type SourceConfig struct {
	// Stream is the stream to read. Default: the one stream that takes Subjects.
	Stream string
	// Subjects selects the messages, for example "orders.>". Default: those of the durable if it exists,
	// or else the whole stream. To change them, also edit the durable's filter. The consumer then gets
	// the earlier messages of an added subject too.
	Subjects []string
	// Durable names the durable consumer that all instances share. Default: the consumer's name.
	// A durable under a new name starts at the oldest message. If one consumer reads two brokers' streams of the
	// same name, give the durables different names. Otherwise the second stream looks like the first one, created anew.
	Durable string
	// Domain is the JetStream domain, for a stream behind a leaf node. Default: the server's own.
	Domain string
	// Logger gets warnings, for example if Subjects is empty and the durable has a filter. Default: [slog.Default].
	Logger *slog.Logger
}

// Source receives from a JetStream stream. It is a [receive.Source].
type Source struct {
	appliesSettings
	servers string
	cfg     SourceConfig
	options []nats.Option
	start   time.Time
	// presence outlasts a connection, so that a change of leaders raises no alarm.
	presence *presence
}

// appliesSettings keeps the embedded field private.
type appliesSettings = passthrough.Applies

var _ passthrough.Source = Source{}.appliesSettings

var _ receive.Source = (*Source)(nil)

const (
	answerTimeout = 5 * time.Second  // bounds the wait for the server's answer
	readTimeout   = 15 * time.Second // the same for an answer that holds a message, which may be large
	lookEvery     = 5 * time.Second
)

// NewSource returns a source that reads from servers, a comma-separated list of URLs as for [nats.Connect].
// Options set credentials and TLS. NewSource does not connect.
func NewSource(servers string, cfg SourceConfig, options ...nats.Option) (*Source, error) {
	servers, err := checkServers(servers)
	err = cmp.Or(err, cfg.check())
	if err != nil {
		return nil, fmt.Errorf("nats source: %w", err)
	}
	cfg.Subjects = slices.Compact(slices.Sorted(slices.Values(cfg.Subjects)))
	return &Source{servers: servers, cfg: cfg, options: slices.Clone(options), presence: new(presence)}, nil
}

func (c *SourceConfig) check() error {
	if c.Stream == "" && len(c.Subjects) == 0 {
		return errors.New("SourceConfig.Stream or SourceConfig.Subjects is required")
	}
	for _, subject := range c.Subjects {
		parts := strings.Split(subject, ".")
		if strings.ContainsAny(subject, " \t\r\n") || slices.Contains(parts, "") || slices.Contains(parts[:len(parts)-1], ">") {
			return fmt.Errorf("SourceConfig.Subjects: subject %q is invalid: write it as orders.created, orders.* or orders.>", subject)
		}
	}
	for _, f := range []struct{ field, name string }{{"Stream", c.Stream}, {"Durable", c.Durable}, {"Domain", c.Domain}} {
		if err := checkName(strings.ToLower(f.field), f.name); err != nil {
			return fmt.Errorf("SourceConfig.%s: %w", f.field, err)
		}
	}
	return nil
}

func checkName(kind, name string) error {
	if strings.ContainsAny(name, ".*>/\\ \t\r\n") {
		return fmt.Errorf("%q cannot name a %s: set one without dots, slashes, spaces and wildcards", name, kind)
	}
	return nil
}

// String names the stream, the subjects and any durable.
func (s *Source) String() string {
	words := []string{"NATS"}
	if s.cfg.Stream != "" {
		words = append(words, "stream", s.cfg.Stream)
	}
	if len(s.cfg.Subjects) > 0 {
		words = append(words, "subjects", strings.Join(s.cfg.Subjects, ","))
	}
	if s.cfg.Durable != "" {
		words = append(words, "durable", s.cfg.Durable)
	}
	return strings.Join(words, " ")
}

// StartingAt implements [receive.Starter]. It compares t with the time when the server stored each message.
func (s *Source) StartingAt(t time.Time) receive.Source {
	return s.with(passthrough.Settings{Start: t})
}

// with returns a copy of s with the settings.
func (s *Source) with(settings passthrough.Settings) *Source {
	changed := *s
	if !settings.Start.IsZero() {
		changed.start = settings.Start
	}
	return &changed
}

// Receive implements [receive.Source].
func (s *Source) Receive(ctx context.Context, sink receive.Sink) error {
	passthrough.CheckSink(ctx, sink)
	s = s.with(passthrough.SettingsOf(ctx))
	if !s.start.IsZero() {
		passthrough.ReportStart(ctx)
	}
	link, broken := context.WithCancelCause(ctx)
	defer broken(nil)
	err := s.receive(ctx, link, broken, sink)
	if ctx.Err() != nil {
		s.presence.end()
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, nats.ErrConnectionClosed) {
		err = cmp.Or(context.Cause(link), err)
	}
	switch {
	case errors.Is(err, nats.ErrPermissionViolation):
		return fmt.Errorf("nats source: %w: grant the user that permission", err)
	case isDisabled(err):
		return fmt.Errorf("nats source: JetStream does not answer: %w: check the domain, and enable JetStream for the server and the account", err)
	}
	return fmt.Errorf("nats source: %w", err)
}

// receive connects and reads. Requests to the server use link, which also ends when the connection
// breaks. Store uses ctx, because a broken connection is no reason to roll back.
func (s *Source) receive(ctx, link context.Context, broken context.CancelCauseFunc, sink receive.Sink) error {
	cfg := s.cfg
	cfg.Durable, cfg.Logger = cmp.Or(cfg.Durable, sink.Consumer()), cmp.Or(cfg.Logger, slog.Default())
	if err := checkName("durable", cfg.Durable); err != nil {
		return err
	}
	conn, err := s.connect(ctx, broken)
	if err != nil {
		return fmt.Errorf("connect: %w", secret.RedactURL(err))
	}
	defer conn.Close()
	d, err := s.findDurable(link, conn, cfg)
	if err != nil {
		return err
	}
	r := &reader{durable: d, sink: sink, memory: receive.MemoryOf(sink), tracker: track.New(ctx, sink), presence: s.presence, startAt: s.start}
	if err := r.open(link); err != nil {
		return err
	}
	return r.run(ctx, link)
}

// connect opens a connection that does not reconnect. It calls broken when the connection closes, or
// the server denies a permission.
func (s *Source) connect(ctx context.Context, broken context.CancelCauseFunc) (*nats.Conn, error) {
	var watch nats.Option = func(o *nats.Options) error {
		failed, closed := o.AsyncErrorCB, o.ClosedCB // the caller's handlers
		o.AllowReconnect, o.RetryOnFailedConnect = false, false
		o.AsyncErrorCB = func(c *nats.Conn, sub *nats.Subscription, err error) {
			if errors.Is(err, nats.ErrPermissionViolation) {
				broken(err)
			}
			if failed != nil {
				failed(c, sub, err)
			}
		}
		o.ClosedCB = func(c *nats.Conn) {
			broken(fmt.Errorf("lost the connection: %w", secret.RedactURL(cmp.Or(c.LastError(), nats.ErrConnectionClosed))))
			if closed != nil {
				closed(c)
			}
		}
		return nil
	}
	type result struct {
		conn *nats.Conn
		err  error
	}
	done := make(chan result)
	go func() { // the client takes no context
		conn, err := nats.Connect(s.servers, slices.Concat(watchful(), []nats.Option{nats.Name("outbox receiver")}, s.options, []nats.Option{watch})...)
		select {
		case done <- result{conn, err}:
		case <-ctx.Done():
			conn.Close()
		}
	}()
	select {
	case r := <-done:
		return r.conn, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
