package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqltx"
)

// Tx is the open transaction that carries the business change. *sql.Tx implements it, and an
// engine package may adapt its driver's native transaction.
type Tx = dialect.Tx

// Config configures an [Outbox]. The zero value works.
type Config struct {
	// Schema holds the tables. Default: the session's.
	Schema string
	// Prefix names the tables. Default: outbox.
	Prefix string
	// Lanes is the number of lanes, which limits how many relay workers can be busy at
	// once. It is fixed when the schema is created. Default: the number in the engine's
	// [dialect.Capabilities], or [dialect.DefaultLanes].
	Lanes int
	// Limits bound what Enqueue accepts.
	Limits Limits
	// Inject adds headers from the caller's context to every message enqueued,
	// for example traceparent. A message's own header of the same name wins.
	// With OpenTelemetry:
	//
	//	func(ctx context.Context, headers map[string]string) {
	//		otel.GetTextMapPropagator().Inject(ctx, propagation.MapCarrier(headers))
	//	}
	Inject func(ctx context.Context, headers map[string]string)
	// Notify makes [Outbox.Wake] also signal relays in other processes. The signal uses a
	// separate connection after the commit and may combine several wake-ups. The engine's
	// Store must be a [dialect.Waker]. Default: false, since polling finds every message.
	Notify bool
	// Revisions numbers each key's messages 1, 2, 3 and so on, without gaps. Enqueue locks
	// a row for the key until the transaction ends, so producers of one key take turns and
	// need no lock of their own. [Outbox.LastRevision] returns the number assigned.
	//
	// Enqueue returns a [*RevisionError] if a message's Revision is set and is not the
	// next. Messages with a key cannot be delayed. All producers of a table must use the
	// same setting, and the engine's Store must be a [dialect.Reviser]. Default: false.
	Revisions bool
	// Logger receives the warnings of [Outbox.Check] and [Outbox.Migrate].
	// Default: [slog.Default].
	Logger *slog.Logger
}

// DefaultPrefix is the default prefix of the table names.
const DefaultPrefix = "outbox"

// Outbox writes messages together with business changes, and lets operators manage
// them. It is safe for concurrent use.
type Outbox struct {
	db      *sql.DB
	dialect dialect.Dialect
	store   dialect.Store
	tables  dialect.Tables
	limits  Limits
	inject  func(context.Context, map[string]string)
	reviser dialect.Reviser // nil without Config.Revisions
	wakeups wakeups
	written written
	logger  *slog.Logger
	warned  sync.Map // the warnings logged so far
}

// New returns an outbox on db. It validates cfg and does no I/O; call [Outbox.Check] at
// startup to verify the database. Every operation except Enqueue uses db. The outbox
// never closes it.
func New(db *sql.DB, d dialect.Dialect, cfg Config) (*Outbox, error) {
	if db == nil || d == nil {
		return nil, fmt.Errorf("new outbox: %w: db and dialect are required", ErrInvalid)
	}
	tables := dialect.Tables{Schema: cfg.Schema, Prefix: cfg.Prefix, Lanes: cfg.Lanes}
	if tables.Prefix == "" {
		tables.Prefix = DefaultPrefix
	}
	if tables.Lanes == 0 {
		tables.Lanes = cmp.Or(d.Capabilities().Lanes, dialect.DefaultLanes)
	}
	limits, err := cfg.Limits.withDefaults()
	store, bindErr := d.Bind(tables)
	if err := errors.Join(err, bindErr); err != nil {
		return nil, fmt.Errorf("new outbox: %w: %w", ErrInvalid, err)
	}
	o := &Outbox{db: db, dialect: d, store: store, tables: tables, limits: limits, inject: cfg.Inject, logger: cfg.Logger}
	if cfg.Notify {
		waker, ok := dialect.As[dialect.Waker](store)
		if !ok {
			return nil, fmt.Errorf("new outbox: %w: notify is set, but %s cannot wake other processes: leave it out, polling finds every message", ErrInvalid, d.Name())
		}
		o.wakeups.remote = &notifier{waker: waker, db: db}
	}
	if cfg.Revisions {
		reviser, ok := dialect.As[dialect.Reviser](store)
		if !ok {
			return nil, fmt.Errorf("new outbox: %w: revisions is set, but %s cannot count the messages of a key: leave it out, or give every message its Revision", ErrInvalid, d.Name())
		}
		o.reviser = reviser
	}
	return o, nil
}

// Enqueue writes messages in tx, in one round trip, and returns their ids in order. The
// messages exist if and only if tx commits. Messages with the same key are published in
// the order given, after those of transactions that committed earlier. To publish
// without waiting for the next poll, call [Outbox.WakeKeys] after the commit or use
// [Outbox.InTx]. The transactions of packages inbox and consumer wake the relays too.
//
// Enqueue writes nothing if a message exceeds a limit ([*InvalidError]) or, with
// Config.Revisions, has the wrong revision ([*RevisionError]). After any other error,
// roll tx back. An id that is already ready or scheduled yields [ErrDuplicateID].
func (o *Outbox) Enqueue(ctx context.Context, tx Tx, messages ...Message) ([]uuid.UUID, error) {
	if len(messages) == 0 {
		return nil, nil
	}
	if tx == nil {
		return nil, fmt.Errorf("enqueue: %w", &InvalidError{Field: "transaction", Reason: "is nil: pass the transaction of the business change"})
	}
	tx = sqltx.Unwrap(tx)
	records := make([]dialect.Message, len(messages))
	ids := make([]uuid.UUID, len(messages))
	for i, m := range messages {
		r, err := o.record(ctx, m)
		if err != nil {
			if invalid := (*InvalidError)(nil); errors.As(err, &invalid) {
				invalid.Index = i
			}
			return nil, fmt.Errorf("enqueue: %w", err)
		}
		records[i], ids[i] = r, r.ID
	}
	o.written.add(tx, records)
	o.wakeups.afterCommit(tx, records) //nolint:contextcheck // the signal outlives the call
	if o.reviser != nil {
		rest, err := o.revise(ctx, tx, records)
		if err != nil {
			return nil, err
		}
		records = rest
		if len(records) == 0 {
			return ids, nil
		}
	}
	if err := o.store.Insert(ctx, tx, records); err != nil {
		return nil, o.wrap("enqueue", err)
	}
	return ids, nil
}

// InTx runs f in a transaction. If f returns nil, InTx commits and wakes the relays. If
// f fails or panics, it rolls back. A commit error has class [dialect.OutcomeUnknown]
// if the commit may have taken effect. f must leave commit and rollback to InTx.
func (o *Outbox) InTx(ctx context.Context, opts *sql.TxOptions, f func(ctx context.Context, tx *sql.Tx) error) error {
	tx, end, err := dialect.Begin(ctx, o.dialect, o.db, opts)
	if err != nil {
		return o.wrap("begin", err)
	}
	defer end.Rollback() //nolint:errcheck // a no-op after a commit; otherwise the first error counts
	o.written.begin(tx)
	defer o.written.end(tx)
	if err := f(ctx, tx); err != nil {
		return err
	}
	if err := end.Commit(); errors.Is(err, sql.ErrTxDone) {
		// No commit was sent, so the outcome is known even if ctx has ended.
		return &Error{Op: "commit", Engine: o.dialect.Name(), Class: dialect.Other, Err: err}
	} else if err != nil {
		return o.wrap("commit", err)
	}
	o.wakeups.wake(o.written.end(tx)) //nolint:contextcheck // the signal outlives the call
	return nil
}

// DB returns the database of the outbox.
func (o *Outbox) DB() *sql.DB { return o.db }

// Dialect returns the engine of the outbox.
func (o *Outbox) Dialect() dialect.Dialect { return o.dialect }

// Store returns the engine bound to the outbox's tables, for relays.
func (o *Outbox) Store() dialect.Store { return o.store }

// Tables returns the names of the tables, with the defaults filled in.
func (o *Outbox) Tables() dialect.Tables { return o.tables }
