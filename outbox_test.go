package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/sqlite"
)

func open(t *testing.T, cfg outbox.Config) *outbox.Outbox {
	t.Helper()
	db, err := sqlite.Open(t.TempDir() + "/test.db")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	o, err := outbox.New(db, sqlite.New(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func migrated(t *testing.T, cfg outbox.Config) *outbox.Outbox {
	t.Helper()
	o := open(t, cfg)
	if _, err := o.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return o
}

func enqueue(t *testing.T, o *outbox.Outbox, messages ...outbox.Message) ([]uuid.UUID, error) {
	t.Helper()
	var ids []uuid.UUID
	err := o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) (err error) {
		ids, err = o.Enqueue(ctx, tx, messages...)
		return err
	})
	return ids, err
}

// untouched is a transaction in which nothing may be written.
type untouched struct{ t *testing.T }

func (u untouched) ExecContext(context.Context, string, ...any) (sql.Result, error) {
	u.t.Error("Enqueue ran a statement, want no write")
	return nil, errors.New("unexpected")
}
func (untouched) Commit() error   { return nil }
func (untouched) Rollback() error { return nil }

// plain hides the optional interfaces of its stores.
type plain struct{ dialect.Dialect }

func (p plain) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := p.Dialect.Bind(tables)
	return struct{ dialect.Store }{s}, err
}

// withDead returns an outbox with n dead messages.
func withDead(t *testing.T, n int) *outbox.Outbox {
	t.Helper()
	o := migrated(t, outbox.Config{Lanes: 2})
	_, err := o.DB().ExecContext(t.Context(), `WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < ?)
		INSERT INTO outbox_parked (lane, seq, id, topic, type, state) SELECT n % 2, n, unhex(printf('%032x', n)), 'a', 't', 'dead' FROM s`, n)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// wrapped is a dialect that wraps its store.
type wrapped struct {
	dialect.Dialect
	wrap func(dialect.Store) dialect.Store
}

func (d wrapped) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return d.wrap(s), err
}

// withStore returns an outbox on the tables of o, whose store is wrapped.
func withStore(t *testing.T, o *outbox.Outbox, wrap func(dialect.Store) dialect.Store) *outbox.Outbox {
	t.Helper()
	o, err := outbox.New(o.DB(), wrapped{o.Dialect(), wrap}, outbox.Config{Lanes: 2})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

var (
	errOver   = errors.New("statement timeout")
	errLocked = errors.New("lock timeout")
)

// limited is SQLite with simulated server limits: statements of more than three rows time out, and
// every second change fails on a lock.
type limited struct {
	sqlite.Dialect
	dialect.Store
	changes int
}

func (l *limited) Bind(tables dialect.Tables) (_ dialect.Store, err error) {
	l.Store, err = l.Dialect.Bind(tables)
	return l, err
}

func (l *limited) Classify(err error) dialect.Class {
	if errors.Is(err, errLocked) {
		return dialect.Conflict
	}
	return l.Dialect.Classify(err)
}

func (*limited) OverLimit(err error) bool { return errors.Is(err, errOver) }

func (l *limited) change(limit int, do func() (int, error)) (int, error) {
	if limit > 3 {
		return 0, errOver
	}
	if l.changes++; l.changes%2 == 1 {
		return 0, errLocked
	}
	return do()
}

func (l *limited) Requeue(ctx context.Context, db dialect.DB, f dialect.Filter, limit int) (int, error) {
	return l.change(limit, func() (int, error) { return l.Store.Requeue(ctx, db, f, limit) })
}

func (l *limited) Discard(ctx context.Context, db dialect.DB, f dialect.Filter, limit int) (int, error) {
	return l.change(limit, func() (int, error) { return l.Store.Discard(ctx, db, f, limit) })
}

func (l *limited) Purge(ctx context.Context, db dialect.DB, age time.Duration, limit int) (int, error) {
	return l.change(limit, func() (int, error) { return l.Store.Purge(ctx, db, age, limit) })
}

func (l *limited) PurgeInbox(_ context.Context, _ dialect.DB, _ time.Duration, limit int) (int, error) {
	return l.change(limit, func() (int, error) { return limit, nil })
}

func (l *limited) Replay(ctx context.Context, db dialect.DB, f dialect.Filter, c *dialect.Cursor, limit int) (n int, next *dialect.Cursor, err error) {
	n, err = l.change(limit, func() (int, error) {
		n, next, err = l.Store.Replay(ctx, db, f, c, limit)
		return n, err
	})
	return n, next, err
}

func (l *limited) Parked(ctx context.Context, db dialect.DB, f dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	if limit > 3 {
		return nil, errOver
	}
	return l.Store.Parked(ctx, db, f, after, limit)
}

func (l *limited) Stats(ctx context.Context, db dialect.DB, limit int64) (dialect.Stats, error) {
	if limit > 100 {
		return dialect.Stats{}, errOver
	}
	return l.Store.Stats(ctx, db, limit)
}

func (l *limited) Purgeable(ctx context.Context, db dialect.DB, age time.Duration, limit int) (int, error) {
	if limit > 100 {
		return 0, errOver
	}
	return l.Store.Purgeable(ctx, db, age, limit)
}

func TestBulkWorkFitsTheServersLimits(t *testing.T) {
	ctx, plain := t.Context(), migrated(t, outbox.Config{})
	if _, err := enqueue(t, plain, slices.Repeat([]outbox.Message{{Topic: "t", Type: "t", Delay: time.Hour}}, 8)...); err != nil {
		t.Fatal(err)
	}
	engine := &limited{Dialect: sqlite.New()}
	o, err := outbox.New(plain.DB(), engine, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	in, err := inbox.New(engine, inbox.Config{ResumeGrace: time.Nanosecond})
	if err != nil {
		t.Fatal(err)
	}
	all := func(n int, err error) {
		t.Helper()
		if n != 8 || err != nil {
			t.Errorf("the operation returned (%d, %v), want 8 rows and no error", n, err)
		}
	}
	scheduled := outbox.Filter{States: []string{outbox.Scheduled}}
	stats, err := o.Stats(ctx)
	all(int(stats.Scheduled), err)
	list, err := o.Parked(ctx, scheduled, 0, 100)
	all(len(list), err)
	all(o.Requeue(ctx, scheduled, 0))
	all(o.Discard(ctx, scheduled, 0))
	all(o.Replay(ctx, outbox.Filter{States: []string{outbox.Discarded}}, 0))
	all(o.Purgeable(ctx, 0))
	all(o.Purge(ctx, 0, 0))
	all(in.Purge(ctx, o.DB(), 1000*time.Hour, 8))
}
