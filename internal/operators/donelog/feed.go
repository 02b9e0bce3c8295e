package donelog

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// A Place is the primary key of a row.
type Place = sqlrepair.Place

// A Feed is a log as a subscriber sees it. It finds the places where a [Reader] begins. Open a new one after [ErrChanged].
type Feed struct {
	control.Log
	// Unkept changes when a relay has deleted what it has published; see [control.Gaps].
	Unkept int64
	// Short reports whether the log lacked some of the outbox's messages when the feed was opened.
	Short bool

	log *Log
}

// LookBack is how far a subscriber goes back if the rows have new numbers. It allows for the clocks of two servers.
const LookBack = time.Hour

// OpenFeed returns the feed, or says why subscribers cannot read this outbox.
func OpenFeed(ctx context.Context, e *engine.Engine, db dialect.DB) (*Feed, error) {
	l, err := open(ctx, e, db, engine.Subscriber)
	if err != nil {
		return nil, err
	}
	if _, err := l.leases(ctx); err != nil {
		return nil, err
	}
	f := &Feed{log: l}
	return f, l.read(ctx, func(ctx context.Context) error {
		if f.Log, err = control.ReadLog(ctx, e, db); err != nil {
			return err
		}
		if !f.Enabled() {
			return fmt.Errorf("%w: subscribers are not enabled on the producer's outbox: %s", engine.ErrNotReady, control.EnableRemedy)
		}
		if indexed, err := hasPosIndex(ctx, e, db); err != nil {
			return err
		} else if !indexed {
			return fmt.Errorf("%w: the producer's done table has lost its index on pos: %s", engine.ErrNotReady, control.EnableRemedy)
		}
		gaps, err := control.ReadGaps(ctx, e, db)
		f.Unkept, f.Short = gaps.Unkept, gaps != control.Gaps{}
		return err
	})
}

// StillUnkept reports whether a relay has lately kept nothing, and one that ignores subscribers has not left.
func (f *Feed) StillUnkept(ctx context.Context) (bool, error) {
	if f.Unkept < f.log.Opened {
		return false, nil
	}
	var followers map[string]control.Follower
	err := f.log.read(ctx, func(ctx context.Context) (err error) {
		followers, err = control.Followers(ctx, f.log.engine, f.log.db)
		return err
	})
	return slices.ContainsFunc(slices.Collect(maps.Values(followers)), func(f control.Follower) bool { return !f.SparesUnread }), err
}

// Filters returns [Log.Filters], as it was when the feed was opened, or at the last [Feed.Refilter].
func (f *Feed) Filters() []string { return f.log.Filters }

// Refilter reads the row policies again.
func (f *Feed) Refilter(ctx context.Context) error { return f.log.readFilters(ctx) }

// From is like [Log.From].
func (f *Feed) From(since time.Time) int64 { return f.log.From(since) }

// Cut returns the last row that a purge may have deleted.
func (f *Feed) Cut(ctx context.Context) (Place, error) {
	cuts, err := f.cuts(ctx)
	return cuts[f.Generation], err
}

// LatestCut is like [Feed.Cut], but the row may be from before a move. Its pos then names none of the present rows.
func (f *Feed) LatestCut(ctx context.Context) (latest Place, _ error) {
	cuts, err := f.cuts(ctx)
	for _, cut := range cuts {
		if cut.At >= latest.At {
			latest = cut
		}
	}
	return latest, err
}

func (f *Feed) cuts(ctx context.Context) (cuts control.Cuts, _ error) {
	err := f.log.read(ctx, func(ctx context.Context) (err error) {
		cuts, err = control.ReadCuts(ctx, f.log.engine, f.log.db)
		return err
	})
	return cuts, err
}

// Seek returns the position before the first row that was settled at or after a time. It is never below the cut.
func (f *Feed) Seek(ctx context.Context, since int64) (place Place, _ error) {
	err := f.log.read(ctx, func(ctx context.Context) (err error) {
		place, err = Seek(ctx, f.log.tables, since)
		return err
	})
	if err != nil {
		return place, err
	}
	if cut, err := f.Cut(ctx); err != nil || cut.Pos > place.Pos {
		return cut, err
	}
	return place, nil
}

// Seek is like [Feed.Seek], but ignores the cut.
func Seek(ctx context.Context, tables *sqlrepair.Tables, since int64) (Place, error) {
	if since <= 0 {
		return Place{}, nil
	}
	newest, err := tables.Through(ctx, math.MaxInt64) // first, because more may come
	if err != nil {
		return Place{}, err
	}
	first, err := tables.LowestSince(ctx, since)
	if err != nil || first == 0 {
		return newest, err
	}
	return tables.Through(ctx, first-1)
}

// A Resumption says where a subscriber goes on, and what it has missed.
type Resumption struct {
	Place
	// Purged is the most rows that a purge has deleted unread. Unsure reports whether an unknown number may be gone.
	Purged int64
	Unsure bool
	// Rewound reports whether the rows have new numbers, as after a restore, a failover or a move.
	Rewound bool
}

// Resume checks a position of some generation. If it must go back, it does not go before the time floor.
func (f *Feed) Resume(ctx context.Context, generation int, from Place, floor int64) (r Resumption, _ error) {
	var row Place
	var older sqlrepair.Entry
	var cuts control.Cuts
	err := f.log.read(ctx, func(ctx context.Context) (err error) {
		row, err = f.log.tables.Through(ctx, from.Pos)
		if err == nil && row != from {
			row, err = f.confirmThrough(ctx, from.Pos)
		}
		if err == nil && row != from {
			older, err = f.log.tables.LastBefore(ctx, from.At+1)
		}
		if err == nil {
			cuts, err = control.ReadCuts(ctx, f.log.engine, f.log.db)
		}
		return err
	})
	if err != nil {
		return r, err
	}
	cut := cuts[generation]
	if cut.Pos > from.Pos {
		r.Purged, from = cut.Pos-from.Pos, cut
	}
	same := generation == f.Generation
	if same && (from == cut || from == row) {
		r.Place = from
		return r, nil
	}

	// Every purge begins with the oldest rows. So an older row shows that none without a cut has passed the position.
	r.Rewound, r.Unsure = true, same && older.Pos == 0
	for other, cut := range cuts {
		r.Unsure = r.Unsure || (other > generation || other == f.Generation) && cut.At > from.At
	}
	since := max(from.At-LookBack.Microseconds(), min(floor, from.At+1))
	if f.log.Opened < from.At { // this server's clock is behind
		since = f.log.Opened - LookBack.Microseconds()
	}
	r.Place, err = f.Seek(ctx, since)
	return r, err
}

// confirmThrough looks for a missing row again. A partitioning that began after the feed was opened may have hidden it.
func (f *Feed) confirmThrough(ctx context.Context, pos int64) (Place, error) {
	moving, err := f.log.engine.Entries(ctx, f.log.db, frozen.PartitioningKind)
	if err != nil {
		return Place{}, err
	}
	if len(moving) > 0 {
		return Place{}, errPartitioning
	}
	return f.log.tables.Through(ctx, pos)
}

// A Milestone says that no row up to Pos is later than At. A counter that starts again breaks that, and hides its rows from a [Reader].
type Milestone Place

// Audit reports whether the last milestone still holds, and returns the next for a reader at pos. It reads the index entries of the rows between them.
func (f *Feed) Audit(ctx context.Context, last Milestone, pos int64) (next Milestone, holds bool, _ error) {
	holds = true
	err := f.log.read(ctx, func(ctx context.Context) error {
		latest, err := f.log.tables.Latest(ctx)
		next = Milestone{Pos: pos, At: max(latest.At, last.At)}
		if err != nil || last.Pos == 0 {
			return err
		}
		lowest, err := f.log.tables.LowestSince(ctx, last.At+mixed.Microseconds())
		holds = lowest == 0 || lowest > last.Pos
		return err
	})
	return next, holds, err
}

// LastPos returns the highest pos, as a hint. Unlike a reader's methods, it is safe for concurrent use.
func (f *Feed) LastPos(ctx context.Context) (int64, error) { return f.log.LastPos(ctx) }
