package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// PrepareWrites inserts the rows that [Fixture.Writes] change, and returns their lease.
func (f *Fixture) PrepareWrites() dialect.Lease {
	key := Key(0)
	m := Message(key+".scheduled", key)
	m.Delay = time.Nanosecond
	f.Insert(Message(key+".retry", key), m, in(1, "shelved"))
	lease := f.Claim(1, "me")
	f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref(key + ".retry"), Attempts: 1, Blocking: true}}})
	f.shelve(lease, 0, "shelved")
	f.Insert(Message(key+".ready", key))
	return lease
}

// Writes returns every write that a relay makes under a lease, by name.
func (f *Fixture) Writes(lease dialect.Lease) map[string]func() (bool, error) {
	ctx, key := context.WithoutCancel(f.Context()), Key(0)
	settle := func(s dialect.Settlement) func() (bool, error) {
		return func() (bool, error) { return f.Store.Settle(ctx, f.DB, lease, time.Hour, s) }
	}
	ready, parked := f.Ref(key+".ready"), f.ParkedRef(key+".retry")
	failures := func(row dialect.Ref) []dialect.Failure {
		return []dialect.Failure{{Ref: row, Attempts: 9, Blocking: true}}
	}
	fenced := func(moved int, ok bool, err error) (bool, error) {
		if moved != 0 && !ok {
			err = errors.Join(err, fmt.Errorf("moved %d messages without the lease", moved))
		}
		return ok, err
	}
	return map[string]func() (bool, error){
		"Extend":                func() (bool, error) { return f.Store.Extend(ctx, f.DB, lease, time.Hour) },
		"Release":               func() (bool, error) { return false, f.Store.Release(ctx, f.DB, lease) },
		"Surface":               func() (bool, error) { return fenced(f.Store.Surface(ctx, f.DB, lease, 10)) },
		"Unshelve":              func() (bool, error) { return fenced(f.controller().Unshelve(ctx, f.DB, lease, 0, 10)) },
		"SettleExpired":         settle(dialect.Settlement{Expired: []dialect.Ref{ready}}),
		"SettleExpiredParked":   settle(dialect.Settlement{ExpiredParked: []dialect.Ref{parked}}),
		"SettleNothing":         settle(dialect.Settlement{}),
		"SettlePublished":       settle(dialect.Settlement{Published: []dialect.Ref{ready}}),
		"SettleArchive":         settle(dialect.Settlement{Archive: true, Published: []dialect.Ref{ready}}),
		"SettleHold":            settle(dialect.Settlement{Hold: []dialect.Ref{ready}}),
		"SettleFailed":          settle(dialect.Settlement{Failed: failures(ready)}),
		"SettleFailedParked":    settle(dialect.Settlement{FailedParked: failures(parked)}),
		"SettlePublishedParked": settle(dialect.Settlement{Archive: true, PublishedParked: []dialect.Ref{parked}}),
	}
}

// testStaleOwner checks that an owner that lost a lane changes nothing.
func testStaleOwner(f *Fixture) {
	stale := f.PrepareWrites()
	f.Exec(`UPDATE {lane} SET lease_until = {past}`)
	f.Claim(1, "thief")
	for _, lease := range []dialect.Lease{
		stale,
		{Lane: 1, Owner: "me", Epoch: stale.Epoch + 1},
		{Lane: 2, Owner: "me", Epoch: stale.Epoch},
		{Lane: 1},
		{Lane: Lanes, Owner: "thief", Epoch: stale.Epoch + 1},
	} {
		before, writes := f.State(), f.Writes(lease)
		for _, name := range slices.Sorted(maps.Keys(writes)) {
			ok, err := writes[name]()
			if ok || err != nil {
				f.Errorf("%s under a lost lease returned %t, %v, want false and no error", name, ok, err)
			}
			f.Is(name, f.State(), before)
		}
	}
}

// testThiefHasNotCommitted runs each write while another session has raised the epoch but
// not committed. The fence must wait for that session before it touches a message.
func testThiefHasNotCommitted(f *Fixture) {
	f.needRowLocks()
	for _, name := range slices.Sorted(maps.Keys(f.Writes(f.PrepareWrites()))) {
		for _, commit := range []bool{true, false} {
			f.subtest(fmt.Sprintf("%s/%t", name, commit), func(f *Fixture) {
				f.Clear()
				write := f.Writes(f.PrepareWrites())[name]
				before := f.State()
				thief := f.Lock(`UPDATE {lane} SET epoch = epoch + 1, owner = {arg} WHERE lane = 1`, Text("thief"))

				c := f.start(f.insist(write))
				f.Is("the call waits for the lock", f.waits(c, thief), true)
				// The waiting write has locked no message.
				tx := f.Begin()
				for _, table := range []string{"{ready}", "{parked}"} {
					all := f.Count(`SELECT COUNT(*) FROM ` + table + ` {no lock}`)
					free := len(f.query(tx, `SELECT id FROM `+table+` {skip locked}`))
					f.Is("rows of "+table+" that are free", free, all)
				}
				f.OK(tx.Rollback())

				if !commit {
					f.OK(thief.Rollback())
					f.Is("the write reports success", f.result(c), name != "Release")
					if fmt.Sprint(f.State()) == fmt.Sprint(before) {
						f.Error("the write changed nothing although the other session rolled back")
					}
					f.Invariant()
					return
				}
				f.OK(thief.Commit())
				before = f.State()
				f.Is("the write reports success", f.result(c), false)
				f.Is("messages and lanes, which must not change", f.State(), before)
			})
		}
	}
}
