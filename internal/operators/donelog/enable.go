package donelog

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// DefaultMaxLag is the constant of that name in package outbox.
const DefaultMaxLag = 7 * 24 * time.Hour

// Enable is outbox.Outbox.EnableSubscribers.
func Enable(ctx context.Context, e *engine.Engine, db dialect.DB, maxLag time.Duration) error {
	l, err := open(ctx, e, db)
	if err != nil {
		return err
	}
	if _, err := l.leases(ctx); err != nil {
		return err
	}
	for {
		state, err := control.Read(ctx, e, db)
		if err != nil {
			return err
		}
		old := state.Log
		if !old.Enabled() {
			err = l.refuseUnfit(ctx, state)
		}
		if err == nil {
			err = prepare(ctx, e, db, old)
		}
		if err == nil && !old.Enabled() {
			err = l.refuseRepeats(ctx)
		}
		if err != nil {
			return err
		}
		next := old
		next.ID, next.MaxLag = cmp.Or(old.ID, rand.Text()), cmp.Or(maxLag, old.MaxLag, DefaultMaxLag)
		if next == old {
			return l.awaitArchives(ctx)
		}
		if _, err := old.Replace(ctx, e, db, next); err != nil {
			return err
		}
		maxLag = 0 // if another call was faster, its cap is as good
	}
}

// Migrate lets subscribers go on after a copy of the outbox. A user who may not do that gets a warning, and no error.
func Migrate(ctx context.Context, e *engine.Engine, db dialect.DB) (warning string, _ error) {
	if e.Granter != nil { // a producer may not read the controls, and its server would log each denial
		if indexed, err := hasPosIndex(ctx, e, db); !indexed {
			return "", err
		}
	}
	log, err := control.ReadLog(ctx, e, db)
	if err == nil && log.Enabled() {
		err = prepare(ctx, e, db, log)
	}
	switch denied := err != nil && (e.SQL().Denied(err) || e.Dialect.Classify(err) == dialect.Missing); { // a server may hide a denied table
	case !denied:
		return "", err
	case log.Enabled():
		return fmt.Sprintf("the done table cannot be checked or repaired for its subscribers: run `outbox migrate` as the tables' owner: %v", err), nil
	}
	return "", nil
}

// prepare prepares the done table for a log. It raises the counter of an enabled one above every pos that the log has ever had.
func prepare(ctx context.Context, e *engine.Engine, db dialect.DB, log control.Log) (err error) {
	var last int64
	if log.Enabled() {
		if last, err = sqlrepair.New(e.SQL(), db).LastPos(ctx); err != nil {
			return err
		}
	}
	cuts, err := control.ReadCuts(ctx, e, db)
	if err != nil {
		return err
	}
	return PreparePos(ctx, e, db, max(last, cuts[log.Generation].Pos))
}

func hasPosIndex(ctx context.Context, e *engine.Engine, db dialect.DB) (bool, error) {
	if has := e.SQL().HasPosIndex; has != nil {
		return has(ctx, db)
	}
	return true, nil
}

// PreparePos calls [dialect.SQL.PreparePos], if the engine has it.
func PreparePos(ctx context.Context, e *engine.Engine, db dialect.DB, above int64) error {
	if prepare := e.SQL().PreparePos; prepare != nil {
		return prepare(ctx, db, above)
	}
	return nil
}

// refuseUnfit refuses a consumer's outbox, and one with a running relay that would ignore the subscribers.
func (l *Log) refuseUnfit(ctx context.Context, state control.State) error {
	reports, err := l.engine.Reports(ctx, l.db)
	if err != nil {
		return err
	}
	if state.Handlers.Consumer != "" || slices.ContainsFunc(reports, func(r dialect.Report) bool { return !control.IsProgress(r) }) {
		return fmt.Errorf("%w: this outbox holds a consumer's incoming messages: name the producer's outbox, with its schema and prefix", engine.ErrNotReady)
	}
	older, err := OlderRelays(ctx, l.engine, l.db)
	if err != nil || len(older) == 0 {
		return err
	}
	return fmt.Errorf("%w: these relays would delete messages that subscribers have not read: %q: upgrade them first; a killed one stays listed for 30s", engine.ErrNotReady, older)
}

// refuseRepeats refuses a done table whose counter has started again.
func (l *Log) refuseRepeats(ctx context.Context) error {
	pos, err := l.tables.RepeatedPos(ctx)
	if err != nil || pos == 0 {
		return err
	}
	return fmt.Errorf("%w: several done messages have the pos %d, as after a partitioning by 0.8.0, so subscribers could miss some: "+
		"try again once the retention has passed, or first purge all its done messages, with --older-than 0", engine.ErrNotReady, pos)
}

// awaitArchives waits until the relays have learned of the log, if one of them has lately kept nothing.
func (l *Log) awaitArchives(ctx context.Context) error {
	gaps, err := control.ReadGaps(ctx, l.engine, l.db)
	if err != nil || gaps.Unkept < l.Opened {
		return err
	}
	for wait := 2 * control.ClaimWithin; backoff.Sleep(ctx, wait); wait = control.ClaimWithin / 5 {
		state, err := control.Read(ctx, l.engine, l.db)
		if err != nil {
			return err
		}
		pending, err := relays(ctx, l.engine, l.db, func(f control.Follower, holds bool) bool { return f.Pending(state, holds) })
		if err != nil || len(pending) == 0 {
			return err
		}
	}
	return ctx.Err()
}

// OlderRelays returns the running relays that know nothing of subscribers.
func OlderRelays(ctx context.Context, e *engine.Engine, db dialect.DB) ([]string, error) {
	return relays(ctx, e, db, func(f control.Follower, _ bool) bool { return !f.SparesUnread })
}

// relays returns the running relays whose confirmations match.
func relays(ctx context.Context, e *engine.Engine, db dialect.DB, match func(f control.Follower, holdsLane bool) bool) (owners []string, _ error) {
	listed, err := e.Relays(ctx, db)
	if err != nil {
		return nil, err
	}
	lanes, err := e.ViewLanes(ctx, db)
	if err != nil {
		return nil, err
	}
	followers, err := control.Followers(ctx, e, db)
	holds := control.Owners(listed, lanes)
	for _, owner := range slices.Sorted(maps.Keys(holds)) {
		if f, confirmed := followers[owner]; confirmed && match(f, holds[owner]) {
			owners = append(owners, owner)
		}
	}
	return owners, err
}
