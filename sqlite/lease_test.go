package sqlite_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// expire makes a lane's lease expire.
func (e *env) expire(lane int) {
	e.Helper()
	e.exec(`UPDATE {lane} SET lease_until = lease_until - 86400000000 WHERE lane = ?`, lane)
}

func (e *env) poll(owner string, limit int) []int {
	e.Helper()
	lanes, err := e.store.Poll(e.ctx, e.db, owner, limit)
	e.must(err)
	return storetest.LanesOf(lanes)
}

// TestPollFindsWork covers two cases that the store suite lacks: an expired lease, and a lane with both ready and due
// messages.
func TestPollFindsWork(t *testing.T) {
	e := fresh(t, 4)
	e.insert(e.messageIn(0), e.messageIn(2))
	lease := e.claim(0)
	e.equal(e.poll(owner, 10), []int{2, 0}, "for the owner, whose claim counts as serving the lane")
	e.expire(0)
	e.equal(e.poll("another", 10), []int{2, 0}, "after the lease has ended")

	e.settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(e.ready(0)[0].Ref())}})
	e.insert(e.messageIn(0))
	lanes, err := e.store.Poll(e.ctx, e.db, owner, 10)
	e.must(err)
	e.equal(lanes, []dialect.Candidate{{Lane: 2}, {Lane: 0, Epoch: 1, Due: true, Owned: true}}, "with a ready message beside a due one")
}

func TestPending(t *testing.T) {
	e := fresh(t, 4)
	pending := func(owner string) []bool {
		t.Helper()
		work, held, err := e.store.Pending(e.ctx, e.db, owner)
		e.must(err)
		return []bool{work, held}
	}
	e.equal(pending(owner), []bool{false, false}, "nothing")
	e.insert(e.message("k"))
	lane := dialect.LaneOfKey(dialect.KeyHash("k"), 4)
	e.equal(pending(owner), []bool{true, false}, "ready")
	lease := e.claim(lane)
	e.equal(pending(owner), []bool{true, false}, "owned by oneself")
	e.equal(pending("another"), []bool{true, true}, "owned by another")
	e.settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(e.ready(lane)[0].Ref())}})
	e.equal(pending("another"), []bool{true, true}, "a retry is due")
	e.settle(lease, dialect.Settlement{FailedParked: []dialect.Failure{dead(e.dueRows(lane)[0].Ref())}})
	e.equal(pending("another"), []bool{false, true}, "it is dead")
	e.expire(lane)
	e.equal(pending("another"), []bool{false, false}, "the lease has ended")
}

// TestLeaseLength checks when a lease ends, and that its owner can renew it after that.
func TestLeaseLength(t *testing.T) {
	e := fresh(t, 1)
	// lasts calls set and checks that the lease then expires ttl after some moment during that call.
	lasts := func(ttl time.Duration, set func()) {
		t.Helper()
		began := e.now()
		set()
		until := time.UnixMicro(number(t, e.one(`SELECT lease_until FROM {lane}`)))
		e.aged(until.Sub(began), ttl, began, "the lease")
	}
	var lease dialect.Lease
	lasts(time.Hour, func() { lease = e.claim(0) })
	e.expire(0)
	lasts(2*time.Hour, func() { e.equal(fmt.Sprint(e.store.Extend(e.ctx, e.db, lease, 2*time.Hour)), "true <nil>", "renewal") })
	for _, lane := range []int{0, 1} { // one is leased, and one does not exist
		e.equal(fmt.Sprint(e.store.Claim(e.ctx, e.db, lane, "another", time.Hour)), "0 false <nil>", fmt.Sprint("claim of lane ", lane))
	}
}

// TestClaimRaced races claims on a lane whose lease expires at once. Every epoch must have one
// owner.
func TestClaimRaced(t *testing.T) {
	e := fresh(t, 1)
	pools := []dialect.DB{e.db, openDSN(t, e.path+"?"+patient), open(t, e.path+"?"+patient)}
	stores := []dialect.Store{e.store, e.store, bind(t, e.tables)}
	var mu sync.Mutex
	owners := make(map[int64]string)
	var wg sync.WaitGroup
	for i := range 9 {
		db, store := pools[i%3], stores[i%3]
		wg.Go(func() {
			me := fmt.Sprint("relay-", i)
			for range 20 {
				epoch, ok, err := store.Claim(e.ctx, db, 0, me, 0) // the lease expires at once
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
	if epoch := e.one(`SELECT epoch FROM {lane}`); epoch != fmt.Sprint(len(owners)) {
		t.Errorf("epoch is %s, want one for each of %d claims", epoch, len(owners))
	}
}

// TestLooksTakeNoLock checks that operations with nothing to do succeed while another session
// writes.
func TestLooksTakeNoLock(t *testing.T) {
	e := fresh(t, 2)
	lease := e.claim(0)
	e.must2(e.store.ClaimPurge(e.ctx, e.db, time.Hour))
	writer, err := e.db.BeginTx(e.ctx, nil)
	e.must(err)
	defer func() { _ = writer.Rollback() }()
	e.must(e.store.Insert(e.ctx, writer, e.messages("k")))

	impatient := openDSN(t, e.path+"?_txlock=immediate") // never waits
	for name, look := range map[string]func(ctx context.Context) error{
		"Migrate": func(ctx context.Context) error { _, err := e.store.Migrate(ctx, impatient); return err },
		"Inspect": func(ctx context.Context) error { _, err := e.store.Inspect(ctx, impatient); return err },
		"Poll":    func(ctx context.Context) error { _, err := e.store.Poll(ctx, impatient, owner, 10); return err },
		"Pending": func(ctx context.Context) error { _, _, err := e.store.Pending(ctx, impatient, owner); return err },
		"Surface": func(ctx context.Context) error {
			moved, ok, err := e.store.Surface(ctx, impatient, lease, 10)
			if err == nil && (moved != 0 || !ok) {
				err = fmt.Errorf("got %d, %t, want 0, true", moved, ok)
			}
			return err
		},
		"Due": func(ctx context.Context) error {
			_, err := e.store.Due(ctx, impatient, 0, dialect.Limit{Rows: 10})
			return err
		},
		"Ready": func(ctx context.Context) error {
			_, err := e.store.Ready(ctx, impatient, 0, 0, dialect.Limit{Rows: 10})
			return err
		},
		"Stats":      func(ctx context.Context) error { _, err := e.store.Stats(ctx, impatient, 10); return err },
		"Parked":     func(ctx context.Context) error { _, err := e.store.Parked(ctx, impatient, all, 0, 10); return err },
		"Requeue":    func(ctx context.Context) error { _, err := e.store.Requeue(ctx, impatient, all, 10); return err },
		"Discard":    func(ctx context.Context) error { _, err := e.store.Discard(ctx, impatient, all, 10); return err },
		"Replay":     func(ctx context.Context) error { _, _, err := e.store.Replay(ctx, impatient, all, nil, 10); return err },
		"Purge":      func(ctx context.Context) error { _, err := e.store.Purge(ctx, impatient, 0, 10); return err },
		"ClaimPurge": func(ctx context.Context) error { _, err := e.store.ClaimPurge(ctx, impatient, time.Hour); return err },
		"Recorded":   func(ctx context.Context) error { _, err := e.store.Recorded(ctx, impatient, "c", "m"); return err },
		"PurgeInbox": func(ctx context.Context) error { _, err := e.store.PurgeInbox(ctx, impatient, 0, 10); return err },
	} {
		if err := look(e.ctx); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestStaleLeaseChangesNothing extends the store suite's test with two leases that were never granted.
func TestStaleLeaseChangesNothing(t *testing.T) {
	f := fresh(t, storetest.Lanes).fixture()
	held := f.PrepareWrites()
	before := f.State()
	for _, lease := range []dialect.Lease{{Lane: 1}, {Lane: storetest.Lanes, Owner: held.Owner, Epoch: held.Epoch}} {
		for name, write := range f.Writes(lease) {
			f.Is(fmt.Sprint(name, " under ", lease), fmt.Sprint(write()), "false <nil>")
		}
	}
	f.Is("state", f.State(), before)
}

// TestFenceWaitsForTheThief settles while another relay's claim of the lane is not yet committed.
func TestFenceWaitsForTheThief(t *testing.T) {
	e := fresh(t, 1)
	e.insert(e.messages("a")...)
	lease := e.claim(0)
	for _, commits := range []bool{false, true} {
		thief, err := e.db.BeginTx(e.ctx, nil)
		e.must(err)
		e.must2(thief.ExecContext(e.ctx, e.text(`UPDATE {lane} SET owner = 'thief', epoch = epoch + 1`)))
		db, a := e.asks("600000")
		settled := make(chan outcome, 1)
		go func() {
			ok, err := e.store.Settle(e.ctx, db, lease, time.Minute, dialect.Settlement{Published: e.at(1)})
			settled <- outcome{ok, err}
		}()
		await.True(e, "attempts to lock the file", func() bool { return a.asked.Load() >= 2 || len(settled) > 0 })
		end, want := thief.Rollback, true
		if commits {
			end, want = thief.Commit, false
		}
		select {
		case r := <-settled:
			t.Fatalf("Settle returned %v, want it to wait", r)
		default:
		}
		e.must(end())
		if r := <-settled; r.err != nil || r.ok != want {
			t.Errorf("the other relay's claim committed: %t; Settle returned %t, %v, want %t", commits, r.ok, r.err, want)
		}
	}
}
