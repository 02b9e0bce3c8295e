package relay

import (
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// pins are the rows of one lane that a user's constraint keeps in place, such as a
// foreign key to the ready table. The constraint also forbids parking them, so the relay
// remembers them, reads past them, and settles them again later.
//
// One such row fails a whole settlement, and retrying that would stop the lane. So the
// relay halves the settlement until it finds the refused rows, and settles the rest.
type pins struct {
	rows map[dialect.Ref]pin
	// keys maps each key that is held up by a pinned row to the time of the next try.
	keys map[int64]time.Time
	// passed is the largest load that one read had to skip.
	passed window.Load
}

type pin struct {
	until     time.Time
	published bool
}

const (
	// pinFor is the time between two settles of a pinned row.
	pinFor = 30 * time.Second
	// A read skips at most this many rows and bytes. If more are in the way, the lane waits.
	maxPassed      = 1000
	maxPassedBytes = 64 << 20
)

func (p *pins) none() bool { return len(p.rows) == 0 }

// allowance returns how much more a read must ask for, to get past the rows it will skip.
func (p *pins) allowance(known window.Known) window.Load { return p.passed.AtLeast(known.Load) }

// resetAllowance forgets what earlier reads had to skip, if no pin or key is in the way any more.
func (p *pins) resetAllowance(known window.Known) {
	if p.none() && len(known.Keys) == 0 {
		p.passed = window.Load{}
	}
}

// skip removes the pinned and the known rows from a read's result. further reports whether another
// read can get further than this one did.
func (p *pins) skip(now time.Time, items []window.Item, known window.Known) (rest []window.Item, further bool) {
	if p.none() && known.Empty() {
		return items, true
	}
	var skipped window.Load
	rest = slices.DeleteFunc(items, func(it window.Item) bool {
		ref := it.Row.Ref()
		key := it.Row.KeyHash
		byRow := known.Rows[ref] || now.Before(p.rows[ref].until)
		byKey := key.Valid && (known.Keys[key.V] || now.Before(p.keys[key.V]))
		skips := byRow || byKey
		if skips {
			skipped = skipped.Plus(it.Load())
		}
		return skips
	})
	before := p.passed
	p.passed = before.AtLeast(skipped.AtMost(window.Load{Rows: maxPassed, Bytes: maxPassedBytes}))
	return rest, len(rest) > 0 || p.passed != before
}

func (p *pins) has(row *dialect.Row) bool { return !p.none() && !p.rows[row.Ref()].until.IsZero() }

// published reports whether a row is pinned although the broker has accepted it.
func (p *pins) published(row *dialect.Row) bool { return !p.none() && p.rows[row.Ref()].published }

// add pins a group of items from units, and reports whether it was not pinned before.
func (p *pins) add(now time.Time, unit []*window.Item) bool {
	if p.none() {
		p.rows = make(map[dialect.Ref]pin)
		p.keys = make(map[int64]time.Time)
	}
	first := unit[0]
	until := now.Add(pinFor)
	_, known := p.rows[first.Row.Ref()]
	if first.HoldsKey() {
		p.keys[first.Row.KeyHash.V] = until
	}
	for _, it := range unit {
		p.rows[it.Row.Ref()] = pin{until: until, published: it.Outcome == window.Accepted}
	}
	return !known
}

// remove forgets a row that was settled.
func (p *pins) remove(row *dialect.Row) {
	if !p.none() {
		delete(p.rows, row.Ref())
	}
}

// expire forgets rows that no read has returned for an hour: another relay settled them.
func (p *pins) expire(now time.Time) {
	long := now.Add(-time.Hour)
	maps.DeleteFunc(p.keys, func(_ int64, until time.Time) bool { return until.Before(long) })
	maps.DeleteFunc(p.rows, func(_ dialect.Ref, r pin) bool { return r.until.Before(long) })
	if p.none() {
		*p = pins{}
	}
}

// units groups the items that must be settled together to keep their key's order.
func units(items []*window.Item) (units [][]*window.Item) {
	byKey := make(map[int64]int)
	for _, it := range items {
		if it.HoldsKey() {
			if n, ok := byKey[it.Row.KeyHash.V]; ok {
				units[n] = append(units[n], it)
				continue
			}
			byKey[it.Row.KeyHash.V] = len(units)
		}
		units = append(units, []*window.Item{it})
	}
	return units
}
