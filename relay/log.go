package relay

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// LogConfig configures a [Log]. The zero value works.
type LogConfig struct {
	// Logger receives the lines. Default: [slog.Default] at the time of NewLog.
	Logger *slog.Logger
	// Keys adds the keys of failed messages, which may be personal data. By default only
	// their hashes are logged.
	Keys bool
	// Flags choose the outbox in the commands that lines suggest, as in "--config shop.yaml --outbox orders".
	// Default: its --schema and --prefix.
	Flags string
}

// Log is an [Observer] that logs a relay's events. Start and stop are info, failures are
// warnings, anything that needs a person is an error, and the rest is debug. A line about
// a message has its id, topic, lane, epoch, seq, attempt and correlation headers. Payloads
// and other headers are never logged. Errors keep the publisher's or driver's wording.
//
// Each minute, up to 20 dead letters and 10 failed attempts get a line each. Half of those lines are kept for topics and types
// that have had few in this hour. Five more are for outages with a new error, and for another type's panic.
// Up to 10 [Suspected] messages get one too, if it is not their first attempt.
//
// Other repeats of a failure are logged at debug level. Once a minute, the latest repeat is logged at the failure's usual
// level, with the number of repeats in the attribute "repeats". A Log is safe for concurrent use.
type Log struct {
	log      *slog.Logger
	keys     bool
	engine   string
	flags    string // for suggested commands
	remedy   string // for a wrong hash
	classify func(error) dialect.Class
	limits   dialect.Limited
	outage   outage
	repeats  repeats
	budget   logBudget
	handles  atomic.Bool // the relay calls only a consumer's handlers
}

// see returns a command for the outbox, as the value of an attribute.
func (l *Log) see(words string) string {
	c := shell.Place{Flags: l.flags}.After(words)
	return c.Line + c.Note()
}

// NewLog returns a log for the relays of an outbox.
func NewLog(o *outbox.Outbox, cfg LogConfig) *Log {
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	flags := shell.Selector(o.Tables())
	if cfg.Flags != "" {
		flags = " " + cfg.Flags
	}
	return &Log{
		flags: flags,
		log:   cfg.Logger, keys: cfg.Keys, engine: o.Dialect().Name(), remedy: sqlroutine.HashRemedy(engine.Of(o), o.Tables().Prefix),
		classify: o.Dialect().Classify, limits: engine.Of(o), repeats: repeats{log: cfg.Logger}, budget: newLogBudget(),
	}
}

// defaultLog returns the observer of a relay that was given none.
func defaultLog(o *outbox.Outbox) *Log {
	return NewLog(o, LogConfig{Logger: slog.New(warningsOnly{slog.Default().Handler()})})
}

// warningsOnly drops the lines below the level of warnings.
type warningsOnly struct{ slog.Handler }

func (h warningsOnly) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}

// useConsumerWords makes the logs in an observer speak of a consumer and its handlers.
func useConsumerWords(o Observer) {
	switch o := o.(type) {
	case *Log:
		o.handles.Store(true)
	case observerList:
		for _, inner := range o {
			useConsumerWords(inner)
		}
	}
}

// word returns the text for a producer's relay or that for a consumer.
func (l *Log) word(producer, consumer string) string {
	if l.handles.Load() {
		return consumer
	}
	return producer
}

// Flush logs the counts of repeats that are not reported yet. Call it after a run that ends without being stopped.
func (l *Log) Flush() { l.repeats.report(nil) }

// Observe implements [Observer].
func (l *Log) Observe(e Event) {
	log := func(level slog.Level, message string, args ...any) {
		l.log.Log(context.Background(), level, message, args...)
	}
	switch e := e.(type) {
	case Started:
		log(slog.LevelInfo, l.word("relay started", "consumer started"), "engine", l.engine, "owner", e.Owner)
	case Probed:
		if e.Err != nil {
			log(slog.LevelWarn, "broker is not ready, messages wait for it", "error", e.Err)
		}
		if e.Err == nil && e.Summary != "" {
			log(slog.LevelInfo, "broker is ready", "broker", e.Summary)
		}
		for _, warning := range e.Warnings {
			log(slog.LevelWarn, "broker needs attention", "finding", warning)
		}
	case Checked:
		if e.Err != nil {
			log(slog.LevelError, "database is not ready", "error", shell.AddressError(e.Err, l.flags))
			return
		}
		log(slog.LevelInfo, "database is ready again")
	case Pinned:
		line := "a constraint keeps the message in the outbox: drop it, and refer to messages without a foreign key"
		if batchsize.OverLimit(context.Background(), l.limits, e.Err) {
			line = "the server's limit keeps the message in the outbox: end what locks its row, or raise the limit for the " + l.word("relay's user", "consumer's user")
		}
		l.repeats.add(lineKind{slog.LevelError, line, ""}, append(l.message(e.Message), "published", e.Published, "error", e.Err)...)
	case Unlisted:
		line := l.word("status will not list this relay", "status will not list this instance")
		l.repeats.add(lineKind{slog.LevelError, line, ""}, "error", shell.AddressError(e.Err, l.flags))
	case retained:
		l.retained(e)
	case Polled:
		l.succeeded(false)
		log(slog.LevelDebug, "polled", "lanes", e.Lanes, "took", e.Took)
	case Claimed:
		log(slog.LevelDebug, "lane claimed", "lane", e.Lane, "epoch", e.Epoch)
	case Surfaced:
		log(slog.LevelDebug, "scheduled messages are due", "lane", e.Lane, "messages", e.Messages)
	case Attempted:
		l.attempted(e)
	case WrongHash:
		args := append(l.message(e.Message), "type", e.Type, "remedy", l.remedy)
		if l.keys { // a producer's own hash may reveal the key
			args = append(args, "stored_hash", e.Stored)
		}
		line := "message has a wrong key_hash, its key may be " + l.word("published", "handled") + " out of order"
		l.repeats.add(lineKind{slog.LevelWarn, line, ""}, args...)
	case Failed:
		level := slog.LevelWarn
		if _, postponed := later(e.Err); postponed || untried(e.Err) || IsBackpressure(e.Err) {
			level = slog.LevelDebug // nothing has failed, or the open breaker is logged, once for all its messages
		}
		own := e.Counted && l.budget.attempts.take(messageCause(e.Message))
		l.repeats.addLine(lineKind{level, "message failed, will be tried again", ErrorKind(e.Err)}, own, append(l.message(e.Message),
			"type", e.Type, "counted", e.Counted, "delay", e.Delay, "kind", ErrorKind(e.Err), "error", e.Err)...)
	case Died:
		own := l.budget.dead.take(messageCause(e.Message))
		l.repeats.addLine(lineKind{slog.LevelError, "message is dead", ErrorKind(e.Err)}, own, append(l.message(e.Message),
			"type", e.Type, "kind", ErrorKind(e.Err), "error", e.Err, "see", l.see("parked --state dead"))...)
	case Expired:
		l.repeats.add(lineKind{slog.LevelWarn, "message has expired", ""}, append(l.message(e.Message),
			"type", e.Type, "deadline", e.Deadline, "see", l.see("find "+e.ID.String()))...)
	case Controlled:
		l.controlled(e)
	case Suspected:
		// Most suspects are harmless, and pass at their first attempt. The cause of a crash returns with a higher one.
		own := e.Attempt > 1 && l.budget.suspects.take(messageCause(e.Message))
		line := lineKind{slog.LevelWarn, "message may have crashed a process, and is retried alone", ""}
		l.repeats.addLine(line, own, append(l.message(e.Message), "type", e.Type)...)
	case Settled:
		l.succeeded(true)
		log(slog.LevelDebug, "settled", "lane", e.Lane, "published", e.Published, "held", e.Held, "failed", e.Failed,
			"dead", e.Died, "shelved", e.Shelved, "expired", e.Expired, "took", e.Took, "latency", e.Latency)
	case SettleRetried:
		l.failed("saving delivery results failed, will be tried again", "settle", e.Err, "lane", e.Lane, "try", e.Try)
	case ArchiveFailed:
		line := l.word("messages were published but not kept for replay", "messages were handled but not kept for replay")
		l.repeats.add(lineKind{slog.LevelError, line, ""}, "lane", e.Lane, "messages", e.Messages, "error", e.Err)
	case LeaseLost:
		l.repeats.add(lineKind{slog.LevelWarn, "lease lost", ""}, "lane", e.Lane, "epoch", e.Epoch, "accepted", e.Accepted)
	case Released:
		log(slog.LevelDebug, "lane released", "lane", e.Lane, "epoch", e.Epoch, "published", e.Published, "took", e.Took)
	case BreakerOpened:
		what, args := l.breaker(e.Destination, e.Topic, e.Class)
		own := l.budget.faults.take(outageCause(e.Err))
		l.repeats.addLine(lineKind{slog.LevelWarn, "circuit breaker opened for " + what, ""}, own, append(args, "wait", e.Wait, "error", e.Err)...)
	case BreakerClosed:
		what, args := l.breaker(e.Destination, e.Topic, e.Class)
		l.repeats.add(lineKind{slog.LevelInfo, "circuit breaker closed for " + what, recovery}, args...)
	case Purged:
		level := slog.LevelInfo
		if e.Messages+e.Partitions+e.Inbox == 0 {
			level = slog.LevelDebug
		}
		log(level, "purged", "messages", e.Messages, "partitions", e.Partitions, "inbox", e.Inbox, "took", e.Took)
	case Erred:
		l.erred(e)
	case Stopping:
		log(slog.LevelInfo, l.word("relay is stopping", "consumer is stopping"))
	}
	l.repeats.report(e)
}

// erred logs a failed operation.
func (l *Log) erred(e Erred) {
	switch e.Op {
	case opTakeOver:
		l.repeats.add(lineKind{slog.LevelWarn, "takeover waits for the consumer to stop", ""}, "reason", e.Err)
	case opAwait:
		l.log.Warn("relay publishes nothing while another may have another destination", "reason", e.Err)
	default:
		l.failed("database operation failed", e.Op, e.Err)
	}
}

// retained logs the stored retentions.
func (l *Log) retained(e retained) {
	var args []any
	if e.messages > 0 {
		args = append(args, "retention", e.messages)
	}
	if e.inbox > 0 {
		args = append(args, "inbox_retention", e.inbox)
	}
	l.log.Info("the outbox has a stored retention", args...)
}

// attempted logs a call to the publisher. It logs a panic once per call.
func (l *Log) attempted(e Attempted) {
	failed := 0
	for _, err := range e.Errors {
		if err != nil {
			failed++
		}
	}
	if failed == 0 {
		l.log.Debug(l.word("published", "handled"), "lane", e.Lane, "messages", len(e.Messages), "took", e.Took)
		return
	}
	l.log.Debug(l.word("publish failed", "handler failed"), "lane", e.Lane, "messages", len(e.Messages), "failed", failed, "took", e.Took)
	for i, err := range e.Errors {
		if passthrough.IsOverQuota(err) {
			l.repeats.add(lineKind{slog.LevelWarn, "broker throttles the relay", ""}, "error", err)
			return
		}
		if p, ok := errors.AsType[*PanicError](err); ok {
			line := l.word("publisher panicked", "handler panicked")
			own := i < len(e.Messages) && l.budget.faults.take(messageCause(e.Messages[i]))
			l.repeats.addLine(lineKind{slog.LevelError, line, ""}, own, "lane", e.Lane, "messages", len(e.Messages), "error", err, "stack", string(p.Stack))
			return
		}
	}
}

// controlled logs the controls that are in force.
func (l *Log) controlled(e Controlled) {
	if len(e.Controls) == 0 {
		l.log.Info("no pause, rate limit or TTL is in force")
	}
	for _, c := range e.Controls {
		if c.Destination != "" && e.NoDestination {
			l.log.Error("control is ignored, because the relay knows no destination", "scope", c.String(), "remedy", control.NoDestinationRemedy)
			continue
		}
		args := []any{"scope", c.String(), "paused", c.Paused}
		if c.Paused {
			args = append(args, "by", c.Who, "reason", c.Why)
		}
		if c.Left > 0 {
			args = append(args, "left", c.Left.Round(time.Second))
		}
		if c.Rate > 0 {
			args = append(args, "rate", c.Rate)
		}
		if c.MaxAge > 0 {
			args = append(args, "max_age", c.MaxAge)
		}
		l.log.Info("pause, rate limit or TTL is in force", args...)
	}
}

// failed logs a database error: as a warning if it is temporary, and as an error if it needs a person. All
// failures during an outage count as repeats of one line, whatever the operation.
func (l *Log) failed(message, op string, err error, args ...any) {
	k := lineKind{slog.LevelWarn, message, inOutage}
	switch l.classify(err) {
	case dialect.Other, dialect.Missing, dialect.Duplicate:
		k.level = slog.LevelError
		if op != "poll" {
			k.detail = op
		}
	case dialect.Conflict:
		k.detail = op
	default:
	}
	// Exceeding the server's limit is no outage, since the server has answered. Exclude our own
	// deadline, which may cause the same error code.
	if batchsize.OverLimit(context.Background(), l.limits, err) && !errors.Is(err, context.DeadlineExceeded) {
		k.message = "database operation is over the server's limit"
		k.detail = op
	}
	if errors.Is(err, pool.ErrFull) {
		k = lineKind{slog.LevelWarn, "the pool had no free connection", ""}
	}
	if k.detail == inOutage {
		args = append(args, l.outage.fail(op)...)
	}
	l.repeats.add(k, append(args, "op", op, "error", shell.AddressError(err, l.flags))...)
}

// succeeded logs the end of an outage, if there was one, with the number of failures during it.
func (l *Log) succeeded(settle bool) {
	args := l.outage.succeed(settle)
	if args == nil {
		return
	}
	first := l.repeats.add(lineKind{slog.LevelInfo, "database is back", ""}, args...)
	if first {
		l.repeats.forget(inOutage)
	}
}

// message returns the attributes that identify m.
func (l *Log) message(m Message) []any {
	args := []any{"id", m.ID, "topic", m.Topic, "lane", m.Lane, "epoch", m.Epoch, "seq", m.Seq, "attempt", m.Attempt}
	if m.HasKey() {
		args = append(args, "key_hash", dialect.KeyHash(m.Key))
		if l.keys {
			args = append(args, "key", m.Key)
		}
	}
	for _, name := range correlations {
		for header, value := range m.Headers {
			if strings.EqualFold(header, name) {
				args = append(args, name, text.Clip(value, 128))
			}
		}
	}
	return args
}

// correlations are the headers that link the logs of several programs.
var correlations = []string{"traceparent", "correlation-id", "correlation_id", "correlationid", "x-correlation-id"}

// breaker says what a circuit breaker covers, and returns the log attributes that name it, if any.
func (l *Log) breaker(destination, topic, class string) (what string, args []any) {
	if class != "" {
		return l.word("the topic", "the type"), []any{"topic", topic, "class", class}
	}
	if topic != "" {
		return l.word("the topic", "the type"), []any{"topic", topic}
	}
	if destination != "" {
		args = []any{"destination", destination}
	}
	return l.word("the destination", "all handlers"), args
}
