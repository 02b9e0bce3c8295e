package storetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// setLanes gives lane 1 to one lease and its neighbors to another, for an hour.
func (f *Fixture) setLanes(one, neighbors dialect.Lease) {
	f.Helper()
	for where, lease := range map[string]dialect.Lease{"lane = 1": one, "lane <> 1": neighbors} {
		f.Exec(fmt.Sprintf(`UPDATE {lane} SET owner = {arg}, epoch = %d, lease_until = %s WHERE %s`, lease.Epoch, f.fromNow(time.Hour), where), Text(lease.Owner))
	}
}

// otherLanes dumps all lanes but lane 1.
func (f *Fixture) otherLanes() []string {
	f.Helper()
	return f.dump("{lane} WHERE lane <> 1", "lane, owner, epoch", "lease_until", "served_at")
}

// mine is a lease of lane 1. Each lease in rivals differs from mine in one field.
var (
	mine   = dialect.Lease{Lane: 1, Owner: "me", Epoch: 5}
	rivals = []dialect.Lease{{Owner: "me", Epoch: 6}, {Owner: "me", Epoch: 4}, {Owner: "a", Epoch: 5}, {Owner: "z", Epoch: 5}}
)

// refused runs writes under a lost lease. No write may succeed or change anything.
func (f *Fixture) refused(what string, writes map[string]func() (bool, error)) {
	f.Helper()
	before := f.State()
	for _, name := range slices.Sorted(maps.Keys(writes)) {
		ok, err := writes[name]()
		f.OK(err)
		f.Is(what+": "+name, ok, false)
	}
	f.Is(what, f.State(), before)
}

// testOlderEpoch checks that an owner's older lease changes nothing after the owner has claimed the lane again.
func testOlderEpoch(f *Fixture) {
	older := f.PrepareWrites()
	f.Claim(1, older.Owner)
	f.refused("older epoch", f.Writes(older))
}

// testOtherLease checks that the fence needs the exact lane, owner and epoch.
func testOtherLease(f *Fixture) {
	f.PrepareWrites()
	writes := f.Writes(mine)
	for _, rival := range rivals {
		f.setLanes(rival, mine)
		f.refused(fmt.Sprint("leased to ", rival), writes)
	}
	f.Exec(`DELETE FROM {parked}`)
	for _, rival := range rivals {
		f.setLanes(rival, mine)
		f.Is(fmt.Sprint("nothing due, leased to ", rival), f.surface(f.DB, mine, 9), "0 false")
	}
	f.setLanes(mine, mine)
	f.Is("result of Surface when nothing is due", f.surface(f.DB, mine, 9), "0 true")
}

// testOwnLane checks that a write leaves the owner's other lanes alone.
func testOwnLane(f *Fixture) {
	f.PrepareWrites()
	f.setLanes(mine, mine)
	before, writes := f.otherLanes(), f.Writes(mine)
	for _, name := range []string{"Extend", "Surface", "Unshelve", "SettleNothing", "SettleArchive", "Release"} {
		ok, err := f.insist(writes[name])()
		f.OK(err)
		f.Is(name, ok, name != "Release")
		f.Is("other lanes after "+name, f.otherLanes(), before)
	}
	f.Claim(1, "you")
}

// interrupted is a pool that calls a function before each transaction.
type interrupted struct {
	dialect.DB
	before func()
}

func (db interrupted) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	db.before()
	return db.DB.BeginTx(ctx, opts)
}

// testLostDuringSurface takes the lane away after Surface has looked for work.
func testLostDuringSurface(f *Fixture) {
	f.PrepareWrites()
	before := f.Parked()
	for _, rival := range rivals {
		f.setLanes(mine, mine)
		db := interrupted{f.DB, sync.OnceFunc(func() { f.setLanes(rival, mine) })}
		f.Is(fmt.Sprint("lost to ", rival), f.surface(db, mine, 9), "0 false")
		f.Is("parked", f.Parked(), before)
	}
}

// testOtherLanesLocked works in a lane while another session has locked its neighbors.
func testOtherLanesLocked(f *Fixture) {
	f.needRowLocks()
	f.PrepareWrites()
	f.setLanes(mine, mine)
	ctx, writes := f.Context(), f.Writes(mine)
	holder := f.Lock(`UPDATE {lane} SET served_at = {now} WHERE lane IN (0, 2)`)
	f.Is("claimed", f.passes(holder, func() (bool, error) {
		_, ready := f.Store.Ready(ctx, f.DB, 1, 0, dialect.Limit{Rows: 9})
		_, due := f.Store.Due(ctx, f.DB, 1, dialect.Limit{Rows: 9})
		_, settle := writes["SettleHold"]()
		_, discard := f.Store.Discard(ctx, f.DB, dialect.Filter{All: true}, 9)
		_, release := writes["Release"]()
		_, ok, claim := f.Store.Claim(ctx, f.DB, 1, "me", time.Hour)
		return ok, errors.Join(ready, due, settle, discard, release, claim)
	}), true)
}

// testReleaseWaits releases a locked lane. Only that lane becomes free, and only if the
// lease is still held once the lock is gone.
func testReleaseWaits(f *Fixture) {
	f.needRowLocks()
	f.setLanes(mine, mine)
	before := f.otherLanes()
	holder := f.Lock(`UPDATE {lane} SET served_at = {now} WHERE lane = 1`)
	c := f.start(f.insist(func() (bool, error) { return true, f.Store.Release(f.Context(), f.DB, mine) }))
	f.Is("the call waits for the lock", f.waits(c, holder), true)
	f.OK(holder.Commit())
	f.result(c)
	f.Is("other lanes", f.otherLanes(), before)

	// The store cannot pin a session of a wrapped pool, so it may use another isolation level.
	lease := f.Claim(1, "you")
	thief := f.Lock(`UPDATE {lane} SET epoch = epoch + 1 WHERE lane = 1`)
	c = f.start(f.insist(func() (bool, error) { return true, f.Store.Release(f.Context(), struct{ dialect.DB }{f.DB}, lease) }))
	f.Is("the call waits for the lock", f.waits(c, thief), true)
	f.OK(thief.Commit())
	f.result(c)
	f.Is("lanes that are still leased", f.Count(`SELECT COUNT(*) FROM {lane} WHERE owner = {arg}`, Text("you")), 1)
}

// testSettleRenews checks that Settle renews a lease, whether the lease ends sooner or much later than a renewed one.
func testSettleRenews(f *Fixture) {
	const ttl = 24 * time.Hour
	lease := f.Claim(1, "me")
	for _, left := range []time.Duration{time.Hour, 10 * ttl} {
		f.Exec(`UPDATE {lane} SET lease_until = ` + f.fromNow(left))
		_, err := f.Store.Settle(f.Context(), f.DB, lease, ttl, dialect.Settlement{})
		f.OK(err)
		f.Is(fmt.Sprint("renewed with ", left, " left"), f.List(`SELECT lane FROM {lane} WHERE lease_until BETWEEN `+f.fromNow(ttl/2)+` AND `+f.fromNow(2*ttl)), "[1]")
	}
	if f.Engine.KeepsRenewal {
		f.Exec(`UPDATE {lane} SET lease_until = ` + f.fromNow(ttl*3/2))
		before := f.dump("{lane}", "lane", "lease_until")
		_, err := f.Store.Settle(f.Context(), f.DB, lease, ttl, dialect.Settlement{})
		f.OK(err)
		f.Is("a lease that must stay as it is", f.dump("{lane}", "lane", "lease_until"), before)
	}
}

// testLeaseLength checks when a lease ends, and that its owner can renew it after that.
func testLeaseLength(f *Fixture) {
	var lease dialect.Lease
	for i, set := range []func(){
		func() { lease = f.Claim(1, "me") },
		func() {
			f.Is("renewal", fmt.Sprint(f.Store.Extend(f.Context(), f.DB, lease, 2*time.Hour)), "true <nil>")
		},
	} {
		end := f.fromNow(time.Duration(i+1) * time.Hour)
		f.Exec(`UPDATE {lane} SET lease_until = {past}`)
		f.Exec(`UPDATE {meta} SET purge_at = ` + end) // remembers the earliest end
		set()
		f.Is("lanes whose lease ends in time", f.List(`SELECT l.lane FROM {lane} l CROSS JOIN {meta} m WHERE l.lease_until BETWEEN m.purge_at AND `+end), "[1]")
	}
}
