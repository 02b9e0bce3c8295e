// Package hold keeps a consumer's receivers from storing messages while a catch-up stores older ones.
//
// The holder writes an entry in the control table, and then waits until no receiver's report has an open [Gate]. A receiver
// reports its gate as open, and then looks for that entry. So one of them always sees the other.
//
// The holder changes the entry every few seconds, and in each of its transactions. A receiver deletes an entry that stays
// the same for too long. That ends the hold of a process that was killed, and fails the next transaction of one that has stalled.
package hold

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// The entry's number tells holders apart, and its value counts the holder's signs of life.
const kind, name = "hold", "receivers"

const (
	// beatEvery is the time between a holder's signs of life, and abandoned the time after which it counts as dead.
	beatEvery, abandoned = 5 * time.Second, position.ReportSilence
	// lookEvery is how often a holder looks at what it waits for.
	lookEvery = 200 * time.Millisecond
)

// ErrLost means that the receivers have ended a hold, because it gave no sign of life.
var ErrLost = errors.New("the receivers have stopped waiting for this catch-up, which was too slow to answer: run it again")

// A Hold keeps the receivers of an outbox from storing.
type Hold struct {
	box    *outbox.Outbox
	engine *engine.Engine
	number int64
	beats  int64
	turn   turn // for the entry
	stop   func()
}

// Take waits for any other hold, and then until all receivers have stopped storing. If the caller is a receiver, own is
// its gate. The caller must release the hold.
func Take(ctx context.Context, o *outbox.Outbox, own *Gate) (*Hold, error) {
	if _, err := storing(ctx, o); err != nil {
		return nil, err
	}
	h := &Hold{box: o, engine: engine.Of(o), number: 1 + rand.Int64N(1<<40), turn: newTurn()}
	if err := h.enter(ctx); err != nil {
		return nil, err
	}
	beating, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	h.stop = func() { cancel(); <-ended }
	go func() {
		defer close(ended)
		for backoff.Sleep(beating, beatEvery) {
			_ = h.InTx(beating, func(context.Context, *sql.Tx) error { return nil }) // the holder's next transaction reports a lost hold
		}
	}()
	for {
		if own != nil {
			own.yield(ctx)
		}
		busy, err := storing(ctx, o)
		if err == nil && !busy {
			return h, nil
		}
		if err != nil || !backoff.Sleep(ctx, lookEvery) {
			h.Release(ctx)
			return nil, errors.Join(err, ctx.Err())
		}
	}
}

// Held reports whether there is a hold. Unlike a receiver, it leaves one that is abandoned.
func Held(ctx context.Context, o *outbox.Outbox) (bool, error) {
	entries, err := engine.Of(o).Entries(ctx, o.DB(), kind)
	return len(entries) > 0, err
}

// enter writes the entry, once there is no other.
func (h *Hold) enter(ctx context.Context) error {
	var other watcher
	for {
		ok, err := h.engine.Swap(ctx, h.box.DB(), 0, h.entry())
		if ok || err != nil {
			return err
		}
		if _, err := other.look(ctx, h.box); err != nil {
			return err
		}
		if !backoff.Sleep(ctx, lookEvery) {
			return ctx.Err()
		}
	}
}

func (h *Hold) entry() dialect.Entry {
	return dialect.Entry{Kind: kind, Name: name, Number: h.number, Value: strconv.FormatInt(h.beats, 10)}
}

// storing reports whether any receiver may still store. It fails if one cannot be held.
func storing(ctx context.Context, o *outbox.Outbox) (busy bool, _ error) {
	reports, err := o.Receivers(ctx)
	for i := range reports {
		s := &reports[i]
		direct := s.Source == "" && s.Seen < position.ReportSilence
		if s.Gate == "" && (s.Running || direct) {
			return false, fmt.Errorf("%w: the receiver %q is older than 0.9.0, and would store newer messages meanwhile: upgrade or stop it; "+
				"one that was killed counts for 30 seconds", outbox.ErrNotReady, s.Owner)
		}
		busy = busy || s.Gate == open && s.Seen < permit+LongestStore
	}
	return busy, err
}

// InTx runs do in a transaction that commits only while the hold lasts. Otherwise it returns [ErrLost].
func (h *Hold) InTx(ctx context.Context, do func(context.Context, *sql.Tx) error) error {
	if err := h.turn.take(ctx); err != nil {
		return err
	}
	defer h.turn.give()
	return sqltx.Run(ctx, h.box.Dialect(), h.box.DB(), nil, func(ctx context.Context, tx *sql.Tx) error {
		h.beats++
		ok, err := h.engine.SwapAll(ctx, tx, []dialect.Swap{{Entry: h.entry(), Old: h.number}})
		switch {
		case err != nil:
			return err
		case !ok:
			return ErrLost
		}
		return do(ctx, tx)
	})
}

// Release ends the hold, even if ctx has ended. If that fails, the receivers end it later.
func (h *Hold) Release(ctx context.Context) {
	h.stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), beatEvery)
	defer cancel()
	_, _ = h.engine.Swap(ctx, h.box.DB(), h.number, dialect.Entry{Kind: kind, Name: name})
}

// A watcher follows another's hold. It measures with its own clock, which nobody sets back.
type watcher struct {
	seen  dialect.Entry
	since time.Time
}

// look reports whether there is a hold. It deletes one that is abandoned.
func (w *watcher) look(ctx context.Context, o *outbox.Outbox) (held bool, _ error) {
	e := engine.Of(o)
	entries, err := e.Entries(ctx, o.DB(), kind)
	switch {
	case err != nil, len(entries) == 0:
		return false, err
	case entries[0] != w.seen:
		w.seen, w.since = entries[0], time.Now()
	case time.Since(w.since) >= abandoned:
		deleted, err := e.Swap(ctx, o.DB(), w.seen.Number, dialect.Entry{Kind: kind, Name: name})
		return !deleted, err
	}
	return true, nil
}

// A turn is a lock that is held across queries. A wait for a mutex would ignore its context, and stop the clock of testing/synctest.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

func (t turn) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t turn) give() { <-t }
