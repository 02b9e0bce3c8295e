package sqlitedrivers

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/sqlitetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/relay"
)

// BusyWriters checks that relays start beside slow writers, and keep a copy of each message for replays.
func BusyWriters(t *testing.T, open func(path string) (*sql.DB, error)) {
	t.Helper()
	f := sqlitetest.Unmigrated(t, open)
	f.Migrate()
	box, err := outbox.New(f.DB, f.Engine.Dialect, outbox.Config{})
	f.OK(err)
	enqueue := func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, outbox.Message{Topic: "notes", Type: "note.created"})
		time.Sleep(80 * time.Millisecond) // longer than one of the store's attempts to get the lock
		return err
	}
	const writers, each = 2, 20
	var running sync.WaitGroup
	defer running.Wait()
	var finished atomic.Int32
	for range writers {
		running.Go(func() {
			defer finished.Add(1)
			for left := each; left > 0; {
				switch err := box.InTx(t.Context(), nil, enqueue); {
				case err == nil:
					left--
				case f.Engine.Dialect.Classify(err) != dialect.Conflict:
					t.Error(err)
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	accept := relay.PublisherFunc(func(context.Context, []relay.Message) []error { return nil })
	f.Await("the relays to publish everything", func() bool {
		r, err := relay.New(box, accept, relay.Config{UntilEmpty: true})
		f.OK(err)
		f.OK(r.Run(t.Context()))
		return finished.Load() == writers && f.Count(`SELECT count(*) FROM {ready}`) == 0
	})
	f.Is("copies", f.Count(`SELECT count(*) FROM {done}`), writers*each)
}

// cancelled ends transactions at many moments. Each must report its context's error, and leave the connection as it was.
func cancelled(f *storetest.Fixture) {
	f.Migrate()
	f.DB.SetMaxOpenConns(1)
	f.Insert(storetest.Message("a", ""))
	for name, call := range map[string]func(context.Context) (any, error){
		"Ready":  func(ctx context.Context) (any, error) { return f.Store.Ready(ctx, f.DB, 1, 0, dialect.Limit{Rows: 9}) },
		"Extend": func(ctx context.Context) (any, error) { return f.Store.Extend(ctx, f.DB, dialect.Lease{}, time.Hour) },
	} {
		for i := range 3000 {
			ctx, cancel := context.WithTimeout(f.Context(), time.Duration(i%500)*time.Microsecond)
			_, err := call(ctx)
			cancel()
			if err != nil && !errors.Is(err, context.DeadlineExceeded) {
				f.Fatalf("%s returned %v, want the context's error", name, err)
			}
			f.Is("busy_timeout after "+name, f.Count(`PRAGMA busy_timeout`), 10000)
			f.Exec(`BEGIN IMMEDIATE; ROLLBACK`)
		}
	}
}
