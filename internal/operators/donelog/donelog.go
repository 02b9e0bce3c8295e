// Package donelog reads a producer's done table as a log: without gaps, and with each message's place in its key. It only
// selects, and needs no index that an outbox lacks.
//
// Four things could hide a message or misplace it, and each has its cure:
//
//   - A relay settles a message after it has published it. So [Open] waits for the settles that are due; see settles.go.
//   - A clock that is set back gives later rows earlier times. So a span also has the rows that follow its beginning by pos.
//   - That clock, a move and partitions disturb the order of times and of pos. So a key's order is that of seq, which they all keep.
//   - A purge, or a relay without a retention, leaves the log short. [Log.Horizon] says since when it is whole.
//
// walk.go lists the entries, messages.go reads their content, and topics.go notices a mistyped topic. Package sqlrepair has the statements.
//
// A subscriber follows the log by pos instead, which needs an index. enable.go prepares the outbox for that, feed.go finds
// where to begin, and reader.go and gaps.go read on from there. subscribed.go says how far a consumer has come.
package donelog

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// An Entry is a message without its content. Its Seq is its place in its key, which a replay does not change.
type Entry = sqlrepair.Entry

// A Log is a producer's outbox, for the length of one command. Its times are Unix microseconds by that database's clock.
type Log struct {
	// Opened is the time at which Open was called. The log has all that was published before, except in stalled lanes.
	Opened int64
	// Page is the most rows in one read. Tests make it smaller.
	Page int
	// Filters describes the row policies that may hide a part of the log.
	Filters []string

	engine   *engine.Engine
	db       dialect.DB
	tables   *sqlrepair.Tables
	lag      time.Duration // how far the database's clock is behind ours
	openedAt time.Time     // Opened by our clock, or a little later
	stalled  map[int]bool

	reads, lookups batchsize.Size
}

const (
	pageRows = 2000
	// timeout bounds one read.
	timeout = time.Minute
	// inStep is the lag up to which two clocks count as one.
	inStep = time.Second
)

// Open returns the log once it has all that relays have published so far. That takes a moment, or a lease if a relay has just died.
func Open(ctx context.Context, e *engine.Engine, db dialect.DB) (*Log, error) {
	l, err := open(ctx, e, db)
	if err != nil {
		return nil, err
	}
	return l, l.awaitSettles(ctx)
}

// open checks that the done table can be read as a log, and that the user has the roles.
func open(ctx context.Context, e *engine.Engine, db dialect.DB, roles ...engine.Role) (*Log, error) {
	s := e.SQL()
	if s.LogHint != nil {
		s.Hint = s.LogHint
	}
	l := &Log{Page: pageRows, engine: e, db: db, tables: sqlrepair.New(s, db)}
	err := l.read(ctx, func(ctx context.Context) error {
		if err := e.Require(ctx, db, roles...); err != nil {
			return err
		}
		if s.CheckLog != nil {
			if err := s.CheckLog(ctx, db); err != nil {
				return err
			}
		}
		if err := l.readFilters(ctx); err != nil {
			return err
		}
		asked := time.Now()
		now, err := l.tables.Now(ctx)
		l.Opened, l.openedAt, l.lag = now, time.Now(), asked.Sub(time.UnixMicro(now))
		return err
	})
	return l, err
}

// readFilters sets Filters. It fails if a policy hides a whole table.
func (l *Log) readFilters(ctx context.Context) (err error) {
	l.Filters, err = l.engine.Filters(ctx, l.db, "{ready}", "{parked}", "{done}", "{lane}", "{control}")
	return err
}

// From converts the beginning of a span to the log's time. If the database's clock is behind ours, the span begins earlier by as much.
func (l *Log) From(since time.Time) int64 {
	switch {
	case since.IsZero():
		return 0
	case l.lag > inStep:
		since = since.Add(-l.lag)
	}
	return max(since.UnixMicro(), 0)
}

// Through is like From for the end of a span, which includes that time. If the database's clock is ahead, the span ends later.
func (l *Log) Through(until time.Time) int64 {
	switch {
	case until.IsZero():
		return 0
	case l.lag < -inStep:
		until = until.Add(-l.lag)
	}
	return max(until.UnixMicro(), 0) + 1
}

// Latest converts a done entry's time to our clock, and errs on the late side. It goes by the age, so the clocks may differ.
func (l *Log) Latest(done int64) time.Time {
	at := l.openedAt.Add(time.Duration(done-l.Opened) * time.Microsecond)
	if at.After(time.Now().Add(inStep)) { // the clock was set back before the log was opened
		return l.openedAt
	}
	return at
}

// Destination returns the kinds of broker that the relays publish to, as far as they have stored them.
func (l *Log) Destination(ctx context.Context) (control.Brokers, error) {
	settings, err := control.ReadSettings(ctx, l.engine, l.db)
	return settings.Destination, err
}

// read runs do within the timeout, and again after a conflict.
func (l *Log) read(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return batchsize.Insist(ctx, l.engine.Dialect, func() error { return do(ctx) })
}

// sized is like read for up to most rows. It reads fewer if that many are over the server's limit.
func (l *Log) sized(ctx context.Context, size *batchsize.Size, most int, do func(ctx context.Context, n int) error) error {
	return size.Do(ctx, l.engine, most, func(n int) error {
		return l.read(ctx, func(ctx context.Context) error { return do(ctx, n) })
	})
}

// lookUp calls do for parts of ids, until it has succeeded for each.
func (l *Log) lookUp(ctx context.Context, ids [][16]byte, do func(ctx context.Context, part [][16]byte) error) (err error) {
	for len(ids) > 0 && err == nil {
		err = l.sized(ctx, &l.lookups, min(len(ids), dialect.MaxList), func(ctx context.Context, n int) error {
			if err := do(ctx, ids[:n]); err != nil {
				return err
			}
			ids = ids[n:]
			return nil
		})
	}
	return err
}
