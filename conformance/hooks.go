package conformance

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// op describes one call from a relay to its store.
type op struct {
	// name is the method in lower case: poll, claim, extend, release, surface,
	// due, ready, settle.
	name  string
	lane  int // -1 for poll
	lease dialect.Lease
	// settlement is set for settle.
	settlement dialect.Settlement
	// past reports whether a read leaves out keys in flight.
	past bool
	// others returns an op for each additional lane that a finished settle covered. It may be nil.
	others func() []op
	// accepted is what hooks.accepted returned when the operation began.
	accepted int
}

// settled returns one op for each lane that a finished operation has settled.
func (o op) settled(ok bool, err error) (lanes []op) {
	if o.name != "settle" || err != nil {
		return nil
	}
	if ok {
		lanes = append(lanes, o)
	}
	if o.others != nil {
		lanes = append(lanes, o.others()...)
	}
	return lanes
}

// hooks are called around the operations of a relay's store, from many
// goroutines.
type hooks struct {
	// before runs first. If it returns an error, the operation is skipped and the relay gets
	// that error.
	before func(ctx context.Context, o op) error
	// after runs when the operation is done, and the relay gets the error that it returns. ok
	// reports whether the store accepted the lease.
	after func(ctx context.Context, o op, ok bool, err error) error
	// accepted counts the messages that the broker has accepted so far.
	accepted func() int
	// inTx makes each settle end with a commit, even where one statement could do it all.
	inTx bool
}

// injected is an error that the suite causes.
type injected struct {
	class dialect.Class
	what  string
}

// Error names the fault.
func (e *injected) Error() string { return "injected fault: " + e.what }

// inject makes an error that the hooked dialect classifies as class.
func inject(class dialect.Class, what string) error { return &injected{class, what} }

// errKilled is the error that a killed relay gets from its store. A settle reports a lost lease
// instead, so that the relay ends without retries.
var errKilled = inject(dialect.Other, "the relay is dead")

// hooked wraps d so that h runs around each operation of a relay.
func hooked(d dialect.Dialect, h hooks) dialect.Dialect { return &hookedDialect{d, h} }

// counted wraps d and counts the finished operations of that name.
func counted(d dialect.Dialect, name string) (dialect.Dialect, *atomic.Int64) {
	n := new(atomic.Int64)
	return hooked(d, hooks{after: func(_ context.Context, o op, _ bool, err error) error {
		if o.name == name {
			n.Add(1)
		}
		return err
	}}), n
}

type hookedDialect struct {
	dialect.Dialect
	hooks hooks
}

// Bind implements [dialect.Dialect].
func (d *hookedDialect) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	if err != nil {
		return nil, err
	}
	h := &hookedStore{s, d.hooks}
	sweeper, sweeps := dialect.As[dialect.Sweeper](s)
	rounder, rounds := s.(dialect.Rounder)
	switch {
	case sweeps && rounds:
		return struct {
			hookedSweeper
			hookedRounder
		}{hookedSweeper{h, sweeper}, hookedRounder{h.around, rounder}}, nil
	case sweeps:
		return hookedSweeper{h, sweeper}, nil
	case rounds:
		return struct {
			*hookedStore
			hookedRounder
		}{h, hookedRounder{h.around, rounder}}, nil
	}
	return h, nil
}

// Begin implements [dialect.Beginner].
func (d *hookedDialect) Begin(ctx context.Context, db dialect.DB, opts *sql.TxOptions) (*sql.Tx, driver.Tx, error) {
	return dialect.Begin(ctx, d.Dialect, db, opts)
}

// Classify implements [dialect.Dialect].
func (d *hookedDialect) Classify(err error) dialect.Class {
	if i := (*injected)(nil); errors.As(err, &i) {
		return i.class
	}
	return d.Dialect.Classify(err)
}

type hookedStore struct {
	dialect.Store
	hooks hooks
}

// Unwrap exposes the store's optional interfaces, so that the relay under test uses the same code as in production.
func (s *hookedStore) Unwrap() dialect.Store { return s.Store }

// hookedSweeper also hooks the poll of a relay that uses floors.
type hookedSweeper struct {
	*hookedStore
	dialect.Sweeper
}

// PollAbove implements [dialect.Sweeper].
func (s hookedSweeper) PollAbove(ctx context.Context, db dialect.DB, owner string, floors dialect.Floors, limit int) (lanes []dialect.Candidate, err error) {
	err = s.around(ctx, op{name: "poll", lane: -1, lease: dialect.Lease{Owner: owner}}, func(ctx context.Context) (bool, error) {
		lanes, err = s.Sweeper.PollAbove(ctx, db, owner, floors, limit)
		return true, err
	})
	return lanes, err
}

// hookedRounder hooks the operations on several lanes.
type hookedRounder struct {
	hook    func(ctx context.Context, o op, do func(ctx context.Context) (bool, error)) error
	rounder dialect.Rounder
}

// ReadRound implements [dialect.Rounder].
func (s hookedRounder) ReadRound(ctx context.Context, db dialect.DB, r dialect.Round) (rows []dialect.Row, more []int, err error) {
	err = s.hook(ctx, op{name: "ready", lane: r.Lanes[0], past: len(r.Skip) > 0}, func(ctx context.Context) (bool, error) {
		rows, more, err = s.rounder.ReadRound(ctx, db, r)
		return true, err
	})
	return rows, more, err
}

// SettleRound implements [dialect.Rounder]. The hooks see it as a settle of the first lane.
func (s hookedRounder) SettleRound(ctx context.Context, db dialect.DB, ttl time.Duration, archive bool, lanes []dialect.Delivered) (settled []int, err error) {
	o := op{name: "settle", lane: lanes[0].Lane, lease: lanes[0].Lease, settlement: dialect.Settlement{Archive: archive, Published: lanes[0].Rows}}
	o.others = func() (others []op) {
		for _, l := range lanes[1:] {
			if slices.Contains(settled, l.Lane) {
				others = append(others, op{name: "settle", lane: l.Lane, lease: l.Lease, settlement: dialect.Settlement{Archive: archive, Published: l.Rows}})
			}
		}
		return others
	}
	err = s.hook(ctx, o, func(ctx context.Context) (bool, error) {
		settled, err = s.rounder.SettleRound(ctx, db, ttl, archive, lanes)
		return slices.Contains(settled, o.lane), err
	})
	return settled, err
}

// opKey is the context key under which statements find their operation's name.
type opKey struct{}

// opOf returns the name of the operation that a statement belongs to.
func opOf(ctx context.Context) string {
	name, _ := ctx.Value(opKey{}).(string)
	return name
}

func (s *hookedStore) around(ctx context.Context, o op, do func(ctx context.Context) (bool, error)) error {
	ctx = context.WithValue(ctx, opKey{}, o.name)
	if s.hooks.inTx && o.name == "settle" {
		ctx = dialect.WithGuard(ctx, func(context.Context, dialect.Tx) error { return nil })
	}
	if s.hooks.before != nil {
		if err := s.hooks.before(ctx, o); err != nil {
			return err
		}
	}
	if s.hooks.accepted != nil {
		o.accepted = s.hooks.accepted()
	}
	ok, err := do(ctx)
	if s.hooks.after != nil {
		err = s.hooks.after(ctx, o, ok, err)
	}
	return err
}

// Poll implements [dialect.Lanes].
func (s *hookedStore) Poll(ctx context.Context, db dialect.DB, owner string, limit int) (lanes []dialect.Candidate, err error) {
	err = s.around(ctx, op{name: "poll", lane: -1, lease: dialect.Lease{Owner: owner}}, func(ctx context.Context) (bool, error) {
		lanes, err = s.Store.Poll(ctx, db, owner, limit)
		return true, err
	})
	return lanes, err
}

// Claim implements [dialect.Lanes].
func (s *hookedStore) Claim(ctx context.Context, db dialect.DB, lane int, owner string, ttl time.Duration) (epoch int64, ok bool, err error) {
	err = s.around(ctx, op{name: "claim", lane: lane, lease: dialect.Lease{Lane: lane, Owner: owner}}, func(ctx context.Context) (bool, error) {
		epoch, ok, err = s.Store.Claim(ctx, db, lane, owner, ttl)
		return ok, err
	})
	return epoch, ok && err == nil, err
}

// Extend implements [dialect.Lanes].
func (s *hookedStore) Extend(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration) (ok bool, err error) {
	err = s.around(ctx, op{name: "extend", lane: lease.Lane, lease: lease}, func(ctx context.Context) (bool, error) {
		ok, err = s.Store.Extend(ctx, db, lease, ttl)
		return ok, err
	})
	return ok && err == nil, err
}

// Release implements [dialect.Lanes].
func (s *hookedStore) Release(ctx context.Context, db dialect.DB, lease dialect.Lease) error {
	return s.around(ctx, op{name: "release", lane: lease.Lane, lease: lease}, func(ctx context.Context) (bool, error) {
		return true, s.Store.Release(ctx, db, lease)
	})
}

// Surface implements [dialect.Turn].
func (s *hookedStore) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (moved int, ok bool, err error) {
	err = s.around(ctx, op{name: "surface", lane: lease.Lane, lease: lease}, func(ctx context.Context) (bool, error) {
		moved, ok, err = s.Store.Surface(ctx, db, lease, limit)
		return ok, err
	})
	return moved, ok && err == nil, err
}

// Due implements [dialect.Turn].
func (s *hookedStore) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = s.around(ctx, op{name: "due", lane: lane}, func(ctx context.Context) (bool, error) {
		rows, err = s.Store.Due(ctx, db, lane, limit)
		return true, err
	})
	return rows, err
}

// Ready implements [dialect.Turn].
func (s *hookedStore) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) (rows []dialect.Row, err error) {
	err = s.around(ctx, op{name: "ready", lane: lane, past: len(limit.Except) > 0}, func(ctx context.Context) (bool, error) {
		rows, err = s.Store.Ready(ctx, db, lane, after, limit)
		return true, err
	})
	return rows, err
}

// Settle implements [dialect.Turn].
func (s *hookedStore) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, what dialect.Settlement) (ok bool, err error) {
	err = s.around(ctx, op{name: "settle", lane: lease.Lane, lease: lease, settlement: what}, func(ctx context.Context) (bool, error) {
		ok, err = s.Store.Settle(ctx, db, lease, ttl, what)
		return ok, err
	})
	if errors.Is(err, errKilled) {
		return false, nil
	}
	return ok && err == nil, err
}
