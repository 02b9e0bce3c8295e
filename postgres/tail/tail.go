package tail

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// Config configures a [Tail]. The zero value works.
type Config struct {
	// Every is how often the tail measures its lag and reports its position, so that the server can remove old log. A
	// stream that is silent for three times as long is closed. At least 10ms. Default: 10s.
	Every time.Duration
	// RetryMin and RetryMax bound the delay before a stream restarts. The delay doubles,
	// with jitter. RetryMin is at least 1ms, and RetryMax at least RetryMin. Defaults: 250ms, 30s.
	RetryMin, RetryMax time.Duration
	// Observe, if set, receives events. It must not block.
	Observe func(Event)
}

func (c Config) withDefaults() (Config, error) {
	var errs []error
	duration := func(name string, v *time.Duration, def, least time.Duration) {
		*v = cmp.Or(*v, def)
		if *v < least {
			errs = append(errs, fmt.Errorf("%s must be at least %v, got %v", name, least, *v))
		}
	}
	duration("Config.Every", &c.Every, 10*time.Second, 10*time.Millisecond)
	duration("Config.RetryMin", &c.RetryMin, 250*time.Millisecond, time.Millisecond)
	duration("Config.RetryMax", &c.RetryMax, 30*time.Second, c.RetryMin)
	if c.Observe == nil {
		c.Observe = func(Event) {}
	}
	return c, errors.Join(errs...)
}

// Event is one of the event types of this package.
type Event interface{ event() }

type (
	// Streaming reports that a stream has started on the named slot.
	Streaming struct{ Slot string }
	// Lost reports that a stream ended or failed to start. The relay only polls until the
	// next attempt, after Wait.
	Lost struct {
		Err  error
		Wait time.Duration
	}
	// Watched reports the slot's state, every Config.Every.
	Watched struct {
		Slot string
		// Behind is the log not yet read, and Retained the log kept for the slot, in bytes.
		Behind, Retained int64
		// Status is the slot's wal_status, or empty before PostgreSQL 13. "unreserved" means that the server is about
		// to invalidate the slot.
		Status string
	}
	// Unwatched reports a failure to read the slot's state. Six in a row end the stream.
	Unwatched struct{ Err error }
)

func (Streaming) event() {}
func (Lost) event()      {}
func (Watched) event()   {}
func (Unwatched) event() {}

// Tail reads the log and wakes a relay. It is safe for concurrent use, but calls of Run
// must not overlap.
type Tail struct {
	db     *sql.DB
	tables dialect.Tables
	wake   func()
	cfg    Config
	// again is the delay of one extra wake-up after the last commit. It is needed because a commit reaches the log just
	// before it becomes visible to queries.
	again time.Duration
}

// New returns a tail for the given outbox. It does no I/O. The tail connects with the
// settings of db, a pgx pool that must bypass any pooler. The pool and its user may differ
// from the relay's, and the user needs no table privileges.
//
// The tail calls wake, usually [relay.Relay.Wake], at every commit that enqueued and once
// more shortly after the last. The calls come from several goroutines and must not block.
//
// [relay.Relay.Wake]: https://pkg.go.dev/github.com/outbox-suite/outbox/relay#Relay.Wake
func New(db *sql.DB, tables dialect.Tables, wake func(), cfg Config) (*Tail, error) {
	if db == nil || wake == nil || tables.Prefix == "" {
		return nil, errors.New("new tail: db, the tables' prefix and wake are required")
	}
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("new tail: %w", err)
	}
	return &Tail{db: db, tables: tables, wake: wake, cfg: cfg, again: 5 * time.Millisecond}, nil
}

// Run reads the log until ctx ends. It reports and restarts a stream that ends or fails to
// start. Each stream starts with a wake-up, to cover the commits it missed.
func (t *Tail) Run(ctx context.Context) {
	for n := 1; ; n++ {
		began := time.Now()
		err := hint(t.stream(ctx))
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > t.cfg.RetryMax {
			n = 1
		}
		delay := backoff.Shared.Jitter(backoff.Ceiling(n, t.cfg.RetryMin, t.cfg.RetryMax))
		t.cfg.Observe(Lost{Err: err, Wait: delay})
		if !backoff.Sleep(ctx, delay) {
			return
		}
	}
}

// stream reads the log through a new slot until it fails or ctx ends.
func (t *Tail) stream(ctx context.Context) error {
	if err := t.allowed(ctx); err != nil {
		return err
	}
	conn, err := t.connect(ctx)
	if err != nil {
		return err
	}
	defer hangUp(ctx, conn)
	if err := t.checkClient(ctx, conn); err != nil {
		return err
	}
	// Turn the timeouts off. Creating the slot may wait a long time for locks, but blocks nobody and cannot be split
	// into steps.
	if err := conn.Exec(ctx, "SET lock_timeout = 0; SET statement_timeout = 0").Close(); err != nil {
		return err
	}

	// Slot names must be unique across the server's databases.
	slot := fmt.Sprintf("outbox_tail_%016x", rand.Uint64())
	// Creating the slot waits for all open transactions that have written.
	if _, err := pglogrepl.CreateReplicationSlot(ctx, conn, slot, "pgoutput", pglogrepl.CreateReplicationSlotOptions{
		Temporary: true, Mode: pglogrepl.LogicalReplication, SnapshotAction: "NOEXPORT_SNAPSHOT",
	}); err != nil {
		return fmt.Errorf("create a replication slot: %w", err)
	}
	if err := pglogrepl.StartReplication(ctx, conn, slot, 0, pglogrepl.StartReplicationOptions{
		Mode:       pglogrepl.LogicalReplication,
		PluginArgs: []string{"proto_version '1'", "publication_names " + literal(quote(publication(t.tables)))},
	}); err != nil {
		return fmt.Errorf("start replication: %w", err)
	}
	t.cfg.Observe(Streaming{Slot: slot})
	t.wake()

	var r reader
	ctx, stop := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer stop(nil)
	watch.Go(func() { stop(t.watch(ctx, slot, &r)) })
	err = t.receive(ctx, conn, &r)
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// checkClient makes the server check the connection while a command waits. Creating a slot may wait for hours. Without
// the check, each process that is killed meanwhile would occupy a slot for that long.
func (t *Tail) checkClient(ctx context.Context, conn *pgconn.PgConn) error {
	// The checks start with the statement after SET.
	err := conn.Exec(ctx, fmt.Sprintf("SET client_connection_check_interval = %d; SELECT 1", t.cfg.Every.Milliseconds())).Close()
	if code(err) != "" { // unsupported before PostgreSQL 14 and on some platforms
		return nil
	}
	return err
}

// receive passes the stream to the reader and reports the position every Config.Every. It
// requests a reply, to distinguish a dead stream from an idle one.
func (t *Tail) receive(ctx context.Context, conn *pgconn.PgConn, r *reader) error {
	again := time.AfterFunc(time.Hour, t.wake)
	defer again.Stop()
	heard := time.Now()
	next := heard.Add(t.cfg.Every)
	for {
		until, cancel := context.WithDeadline(ctx, next)
		msg, err := conn.ReceiveMessage(until)
		cancel()
		switch {
		case err == nil:
			heard = time.Now()
		case ctx.Err() != nil || !pgconn.Timeout(err):
			return fmt.Errorf("read the log: %w", err)
		}
		answer := false
		switch msg := msg.(type) {
		case *pgproto3.ErrorResponse:
			return fmt.Errorf("read the log: %w", pgconn.ErrorResponseToPgError(msg))
		case *pgproto3.CopyData:
			var woken bool
			woken, answer, err = r.take(msg.Data)
			if err != nil {
				return fmt.Errorf("read the log: %w", err)
			}
			if woken {
				t.wake()
				again.Reset(t.again)
			}
		}
		now := time.Now()
		if !answer && now.Before(next) {
			continue
		}
		if silent := now.Sub(heard); silent > 3*t.cfg.Every {
			return fmt.Errorf("read the log: the server was silent for %v", silent.Round(time.Millisecond))
		}
		next = now.Add(t.cfg.Every)
		if err := report(conn, r, !answer); err != nil {
			return fmt.Errorf("report to the server: %w", err)
		}
	}
}

// reader follows a pgoutput stream, protocol version 1. Transactions arrive whole, in
// commit order.
type reader struct {
	read     atomic.Uint64 // the log position reached
	released atomic.Uint64 // the position up to which the next report lets the server remove log, or 0
	enqueued bool          // the current transaction has an insert
}

// take handles one message of the stream. It reports whether a transaction that enqueued
// has committed, and whether the server requests a reply.
func (r *reader) take(data []byte) (woken, answer bool, err error) {
	if len(data) == 0 {
		return false, false, errors.New("a message without content")
	}
	switch data[0] {
	case pglogrepl.PrimaryKeepaliveMessageByteID:
		alive, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err != nil {
			return false, false, err
		}
		r.reached(alive.ServerWALEnd)
		return false, alive.ReplyRequested, nil
	case pglogrepl.XLogDataByteID:
		part, err := pglogrepl.ParseXLogData(data[1:])
		if err != nil {
			return false, false, err
		}
		r.reached(part.WALStart)
		if len(part.WALData) == 0 {
			return false, false, nil
		}
		switch pglogrepl.MessageType(part.WALData[0]) {
		case pglogrepl.MessageTypeInsert:
			r.enqueued = true
		case pglogrepl.MessageTypeCommit:
			// Before PostgreSQL 15 the stream includes empty transactions.
			woken, r.enqueued = r.enqueued, false
		default:
		}
	}
	return woken, false, nil
}

// reached records a position. The log before it is not needed, since the next poll makes up
// for a lost wake-up.
func (r *reader) reached(lsn pglogrepl.LSN) {
	if at := uint64(lsn); at > r.read.Load() {
		r.read.Store(at)
	}
}

// allowed returns nil if the publication is usable and the tail is not a synchronous
// standby. From PostgreSQL 18 on, a stream without its publication goes silent instead of
// failing.
func (t *Tail) allowed(ctx context.Context) error {
	if err := t.published(ctx); err != nil {
		return err
	}
	return t.asynchronous(ctx)
}

// watch monitors the slot and releases the log already read, until ctx ends or the stream
// has to stop.
func (t *Tail) watch(ctx context.Context, slot string, r *reader) error {
	tick := time.NewTicker(t.cfg.Every)
	defer tick.Stop()
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		call, cancel := context.WithTimeout(ctx, max(t.cfg.Every, 5*time.Second))
		w, read := Watched{Slot: slot}, r.read.Load()
		err := t.db.QueryRowContext(call, watchSQL, slot, pglogrepl.LSN(read).String()).Scan(&w.Behind, &w.Retained, &w.Status)
		if err == nil {
			t.cfg.Observe(w)
			err = t.allowed(call)
		}
		cancel()
		switch {
		case err == nil:
			// The position was read before the check passed, so no commit up to it is waiting for the tail.
			r.released.Store(read)
			failures = 0
		case errors.Is(err, errUnpublished), errors.Is(err, ErrSynchronous):
			return err
		case ctx.Err() == nil:
			if !errors.Is(err, sql.ErrNoRows) { // a slot that is gone ends the stream
				t.cfg.Observe(Unwatched{Err: err})
			}
			failures++
			if failures == maxUnwatched {
				return fmt.Errorf("watch the slot: %w", err)
			}
		}
	}
}

// maxUnwatched is how many failed checks in a row end a stream. Its slot retains the log
// meanwhile.
const maxUnwatched = 6

// watchSQL reads one slot. wal_status is not a column before PostgreSQL 13.
const watchSQL = `
SELECT greatest(pg_wal_lsn_diff(pg_current_wal_lsn(), $2::pg_lsn), 0)::bigint,
       pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn)::bigint,
       coalesce(to_jsonb(s) ->> 'wal_status', '')
FROM pg_replication_slots AS s WHERE slot_name = $1 AND restart_lsn IS NOT NULL`

// connect opens a replication connection with the pool's settings.
func (t *Tail) connect(ctx context.Context) (*pgconn.PgConn, error) {
	pooled, err := t.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = pooled.Close() }()
	var config *pgconn.Config
	if err := pooled.Raw(func(driverConn any) error {
		c, ok := pool.ConnAs[*stdlib.Conn](driverConn)
		if !ok {
			return fmt.Errorf("connection is a %T: to read the log, open the pool through pgx's stdlib, and without a wrapper that hides pgx", driverConn)
		}
		config = &c.Conn().Config().Config // a copy
		return nil
	}); err != nil {
		return nil, err
	}
	config.RuntimeParams["replication"] = "database"
	config.RuntimeParams["application_name"] = applicationName
	conn, err := pgconn.ConnectConfig(ctx, config)
	if code(err) == "28P01" { // invalid_password: a newer pooled session may have the current password
		pool.Discard(pooled)
	}
	return conn, err
}

// hangUp ends the connection, and with it the slot.
func hangUp(ctx context.Context, conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = conn.Close(ctx)
	// An interrupted call needs a cancel request. A waiting command, such as creating a
	// slot, does not notice that the client has gone.
	select {
	case <-conn.CleanupDone():
	case <-ctx.Done():
	}
}
