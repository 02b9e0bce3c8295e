package sqlite_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestDeferredTransactions runs all writes concurrently on pools with deferred transactions.
// None may fail on a stale snapshot.
func TestDeferredTransactions(t *testing.T) {
	f := fresh(t, 2)
	f.Exec(`CREATE TABLE orders (n INTEGER)`)
	db := openDSN(t, f.DSN+"?_synchronous=OFF&"+patient)
	var wg sync.WaitGroup
	loop := func(name string, do func(i int) error) {
		wg.Go(func() {
			for i := range 25 {
				if err := do(i); err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
			}
		})
	}
	var mu sync.Mutex
	messages := func(n int) []dialect.Message {
		mu.Lock()
		defer mu.Unlock()
		return f.messages(make([]string, n)...)
	}
	loop("business", func(int) error { _, err := db.ExecContext(f.Context(), `INSERT INTO orders VALUES (1)`); return err })
	loop("insert", func(int) error {
		tx, err := db.BeginTx(f.Context(), nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		if err := f.Store.Insert(f.Context(), tx, messages(3)); err != nil {
			return err
		}
		if _, err := f.Store.Record(f.Context(), tx, "c", fmt.Sprint(messages(1)[0].ID)); err != nil {
			return err
		}
		return tx.Commit()
	})
	for lane := range 2 {
		store := bind(t, f.Tables) // as if in separate processes
		loop("turn", func(i int) error {
			epoch, _, err := store.Claim(f.Context(), db, lane, owner, time.Minute)
			if err != nil {
				return err
			}
			lease := dialect.Lease{Lane: lane, Owner: owner, Epoch: epoch}
			if _, _, err := store.Surface(f.Context(), db, lease, 10); err != nil {
				return err
			}
			rows, err := store.Ready(f.Context(), db, lane, 0, dialect.Limit{Rows: 4})
			if err != nil {
				return err
			}
			s := dialect.Settlement{Archive: true}
			for j, row := range rows {
				if j%2 == 0 {
					s.Published = append(s.Published, row.Ref())
				} else {
					s.Failed = append(s.Failed, dialect.Failure{Ref: row.Ref(), Dead: i%2 == 0, Delay: time.Hour})
				}
			}
			_, err = store.Settle(f.Context(), db, lease, time.Minute, s)
			return err
		})
	}
	loop("requeue", func(int) error { _, err := f.Store.Requeue(f.Context(), db, all, 3); return err })
	loop("discard", func(int) error {
		_, err := f.Store.Discard(f.Context(), db, dialect.Filter{States: []string{dialect.Dead}}, 2)
		return err
	})
	loop("replay", func(int) error { _, _, err := f.Store.Replay(f.Context(), db, all, nil, 2); return err })
	loop("purge", func(int) error { _, err := f.Store.Purge(f.Context(), db, 0, 2); return err })
	loop("claim purge", func(int) error { _, err := f.Store.ClaimPurge(f.Context(), db, 0); return err })
	loop("purge inbox", func(int) error { _, err := f.Store.PurgeInbox(f.Context(), db, 0, 2); return err })
	loop("inspect", func(int) error { _, err := f.Store.Inspect(f.Context(), db); return err })
	wg.Wait()
	f.Invariant()
}

// TestNoReadStaysOpen checkpoints after every operation. An open read would block that.
func TestNoReadStaysOpen(t *testing.T) {
	f := fresh(t, 1)
	other := openDSN(t, f.DSN) // never waits
	checkpoint := func(after string) {
		t.Helper()
		f.Exec(`UPDATE {meta} SET purge_at = purge_at + 1`) // gives the checkpoint work
		if got, err := read(f.Context(), other, `PRAGMA wal_checkpoint(TRUNCATE)`); err != nil || got[0] != "0 0 0" {
			t.Errorf("after %s the checkpoint returned %v, %v, want 0 0 0", after, got, err)
		}
	}
	f.Insert(f.messages("a", "a", "a", "b", "", "")...)
	later := f.message("c")
	later.Delay = time.Hour
	f.Insert(later)
	checkpoint("Insert")
	lease := f.Claim(0, owner)
	checkpoint("Claim")
	for name, do := range map[string]func() error{
		"Inspect": func() error { _, err := f.Store.Inspect(f.Context(), f.DB); return err },
		"Migrate": func() error { _, err := f.Store.Migrate(f.Context(), f.DB); return err },
		"Poll":    func() error { _, err := f.Store.Poll(f.Context(), f.DB, owner, 1); return err },
		"Pending": func() error { _, _, err := f.Store.Pending(f.Context(), f.DB, owner); return err },
		"Extend":  func() error { _, err := f.Store.Extend(f.Context(), f.DB, lease, time.Minute); return err },
		"Ready, cut by bytes": func() error {
			_, err := f.Store.Ready(f.Context(), f.DB, 0, 0, dialect.Limit{Rows: 9, Bytes: 1})
			return err
		},
		"Due": func() error {
			_, err := f.Store.Due(f.Context(), f.DB, 0, dialect.Limit{Rows: 9, Bytes: 1})
			return err
		},
		"Stats":  func() error { _, err := f.Store.Stats(f.Context(), f.DB, 1); return err },
		"Parked": func() error { _, err := f.Store.Parked(f.Context(), f.DB, all, 0, 1); return err },
		"a lost Settle": func() error {
			_, err := f.Store.Settle(f.Context(), f.DB, dialect.Lease{}, time.Minute, dialect.Settlement{Published: at(1)})
			return err
		},
		"Settle": func() error {
			_, err := f.Store.Settle(f.Context(), f.DB, lease, time.Minute, dialect.Settlement{Hold: at(2, 3), Failed: []dialect.Failure{retry(at(1)[0])}})
			return err
		},
		"Replay": func() error { _, _, err := f.Store.Replay(f.Context(), f.DB, all, nil, 1); return err },
		"cancelled Ready": func() error {
			ctx, cancel := context.WithCancel(f.Context())
			cancel()
			_, _ = f.Store.Ready(ctx, f.DB, 0, 0, dialect.Limit{Rows: 9})
			return nil
		},
	} {
		f.OK(do())
		checkpoint(name)
	}
}

// TestWALStaysSmall checks that the log is checkpointed and reset while a relay is busy.
func TestWALStaysSmall(t *testing.T) {
	f := fresh(t, 1)
	lease := f.Claim(0, owner)
	largest := int64(0)
	for range 20 {
		messages := f.messages(make([]string, 100)...)
		for i := range messages {
			messages[i].Payload = make([]byte, 2000)
		}
		f.Insert(messages...)
		rows := f.ready(0)
		f.Settle(lease, dialect.Settlement{Archive: true, Published: storetest.RefsOf(rows)})
		info, err := os.Stat(f.DSN + "-wal")
		f.OK(err)
		largest = max(largest, info.Size())
	}
	// A checkpoint starts at 1,000 pages of 4 KiB. The limit leaves room for one more transaction.
	if limit := int64(8 << 20); largest > limit {
		t.Errorf("the log grew to %d bytes, want at most %d", largest, limit)
	}
	size := f.Count(`SELECT page_count * page_size FROM pragma_page_count, pragma_page_size`)
	t.Logf("the log grew to %d KiB beside a file of %d KiB", largest>>10, size>>10)
}

// TestWritersQueue checks that a store's writes run one at a time, and that a waiter leaves
// when its context ends.
func TestWritersQueue(t *testing.T) {
	f := fresh(t, 1)
	lease := f.Claim(0, owner)
	writer, err := f.DB.BeginTx(f.Context(), nil)
	f.OK(err)
	begun := make(chan struct{})
	first := make(chan error)
	go func() {
		_, err := f.Store.Settle(f.Context(), &signal{DB: f.DB, begins: begun}, lease, time.Minute, dialect.Settlement{})
		first <- err
	}()
	<-begun // this write is first in the queue, and waits for the file's lock
	ctx, cancel := context.WithCancel(f.Context())
	second := make(chan error)
	go func() {
		_, err := f.Store.Extend(ctx, nil, lease, time.Minute) // the nil pool would panic if it ran
		second <- err
	}()
	cancel()
	if err := <-second; err == nil {
		t.Error("Extend succeeded after it was cancelled in the queue, want an error")
	}
	// Readers and producers are not in the queue.
	f.must2(f.Store.Poll(f.Context(), f.DB, owner, 1))
	f.OK(f.Store.Insert(f.Context(), writer, f.messages("k")))
	f.OK(writer.Commit())
	f.OK(<-first)
	f.must2(f.Store.Extend(f.Context(), f.DB, lease, time.Minute))
}

// signal is a pool that reports when a transaction begins.
type signal struct {
	dialect.DB
	begins chan struct{}
}

func (s *signal) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	close(s.begins)
	return s.DB.BeginTx(ctx, opts)
}
