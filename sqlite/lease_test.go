package sqlite_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// TestClaimRaced races claims on a lane whose lease expires at once. Every epoch must have one
// owner.
func TestClaimRaced(t *testing.T) {
	f := fresh(t, 1)
	pools := []dialect.DB{f.DB, openDSN(t, f.DSN+"?"+patient), open(t, f.DSN+"?"+patient)}
	stores := []dialect.Store{f.Store, f.Store, bind(t, f.Tables)}
	var mu sync.Mutex
	owners := make(map[int64]string)
	var wg sync.WaitGroup
	for i := range 9 {
		db, store := pools[i%3], stores[i%3]
		wg.Go(func() {
			me := fmt.Sprint("relay-", i)
			for range 20 {
				epoch, ok, err := store.Claim(f.Context(), db, 0, me, 0) // the lease expires at once
				if err != nil {
					t.Error(err)
					return
				}
				if !ok {
					continue
				}
				mu.Lock()
				if other, taken := owners[epoch]; taken {
					t.Errorf("epoch %d was given to both %s and %s, want one owner", epoch, other, me)
				}
				owners[epoch] = me
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if epoch := f.one(`SELECT epoch FROM {lane}`); epoch != fmt.Sprint(len(owners)) {
		t.Errorf("epoch is %s, want one for each of %d claims", epoch, len(owners))
	}
}

// TestLooksTakeNoLock checks that operations with nothing to do succeed while another session
// writes.
func TestLooksTakeNoLock(t *testing.T) {
	f := fresh(t, 2)
	lease := f.Claim(0, owner)
	f.must2(f.Store.ClaimPurge(f.Context(), f.DB, time.Hour))
	writer, err := f.DB.BeginTx(f.Context(), nil)
	f.OK(err)
	defer func() { _ = writer.Rollback() }()
	f.OK(f.Store.Insert(f.Context(), writer, f.messages("k")))

	impatient := openDSN(t, f.DSN+"?_txlock=immediate") // never waits
	for name, look := range map[string]func(ctx context.Context) error{
		"Migrate": func(ctx context.Context) error { _, err := f.Store.Migrate(ctx, impatient); return err },
		"Inspect": func(ctx context.Context) error { _, err := f.Store.Inspect(ctx, impatient); return err },
		"Poll":    func(ctx context.Context) error { _, err := f.Store.Poll(ctx, impatient, owner, 10); return err },
		"Pending": func(ctx context.Context) error { _, _, err := f.Store.Pending(ctx, impatient, owner); return err },
		"Surface": func(ctx context.Context) error {
			moved, ok, err := f.Store.Surface(ctx, impatient, lease, 10)
			if err == nil && (moved != 0 || !ok) {
				err = fmt.Errorf("got %d, %t, want 0, true", moved, ok)
			}
			return err
		},
		"Due": func(ctx context.Context) error {
			_, err := f.Store.Due(ctx, impatient, 0, dialect.Limit{Rows: 10})
			return err
		},
		"Ready": func(ctx context.Context) error {
			_, err := f.Store.Ready(ctx, impatient, 0, 0, dialect.Limit{Rows: 10})
			return err
		},
		"Stats":      func(ctx context.Context) error { _, err := f.Store.Stats(ctx, impatient, 10); return err },
		"Parked":     func(ctx context.Context) error { _, err := f.Store.Parked(ctx, impatient, all, 0, 10); return err },
		"Requeue":    func(ctx context.Context) error { _, err := f.Store.Requeue(ctx, impatient, all, 10); return err },
		"Discard":    func(ctx context.Context) error { _, err := f.Store.Discard(ctx, impatient, all, 10); return err },
		"Replay":     func(ctx context.Context) error { _, _, err := f.Store.Replay(ctx, impatient, all, nil, 10); return err },
		"Purge":      func(ctx context.Context) error { _, err := f.Store.Purge(ctx, impatient, 0, 10); return err },
		"ClaimPurge": func(ctx context.Context) error { _, err := f.Store.ClaimPurge(ctx, impatient, time.Hour); return err },
		"Recorded":   func(ctx context.Context) error { _, err := f.Store.Recorded(ctx, impatient, "c", "m"); return err },
		"PurgeInbox": func(ctx context.Context) error { _, err := f.Store.PurgeInbox(ctx, impatient, 0, 10); return err },
	} {
		if err := look(f.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestFenceWaitsForTheThief settles while another relay's claim of the lane is not yet committed.
func TestFenceWaitsForTheThief(t *testing.T) {
	f := fresh(t, 1)
	f.Insert(f.messages("a")...)
	lease := f.Claim(0, owner)
	for _, commits := range []bool{false, true} {
		thief, err := f.DB.BeginTx(f.Context(), nil)
		f.OK(err)
		f.must2(thief.ExecContext(f.Context(), f.SQL(`UPDATE {lane} SET owner = 'thief', epoch = epoch + 1`)))
		db, a := f.asks("600000")
		settled := make(chan outcome, 1)
		go func() {
			ok, err := f.Store.Settle(f.Context(), db, lease, time.Minute, dialect.Settlement{Published: at(1)})
			settled <- outcome{ok, err}
		}()
		await.True(f, "attempts to lock the file", func() bool { return a.asked.Load() >= 2 || len(settled) > 0 })
		end, want := thief.Rollback, true
		if commits {
			end, want = thief.Commit, false
		}
		select {
		case r := <-settled:
			t.Fatalf("Settle returned %v, want it to wait", r)
		default:
		}
		f.OK(end())
		if r := <-settled; r.err != nil || r.ok != want {
			t.Errorf("the other relay's claim committed: %t; Settle returned %t, %v, want %t", commits, r.ok, r.err, want)
		}
	}
}
