package conformance

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/move"
)

// moveAttempt is one run of a move. It stops at a point that Seed picks and Seen lacks. Each change
// to either database has two points: one at a random statement, and one at its end.
type moveAttempt struct {
	// Source and Tables tell a child process how to reach the move's target.
	Source string
	Tables dialect.Tables
	Cancel bool
	Seen   []point
	// Seed chooses the random statements and the points to stop at. On average, one point in a.Every is chosen.
	Seed  uint64
	Every int
}

// atMoved is the end of a move or of its cancellation.
const atMoved point = "moved"

// run runs the move. At its stopping point it calls stop, and then fails as a lost connection does.
func (a *moveAttempt) run(ctx context.Context, from, to *outbox.Outbox, stop func(point)) error {
	var boxes [2]*outbox.Outbox
	for i, box := range []*outbox.Outbox{from, to} {
		s := &stepper{attempt: a, side: []string{"source", "target"}[i], stop: stop}
		db := sqlhook.Open(box.DB(), sqlhook.Hooks{Before: s.before})
		defer db.Close()
		var err error
		d := wrapped(box.Dialect(), func(store dialect.Store) dialect.Store { return stepStore{store, s} })
		boxes[i], err = outbox.New(db, d, configOf(box.Tables()))
		if err != nil {
			return err
		}
	}
	cfg := moveConfig()
	if a.Cancel {
		return move.Cancel(ctx, boxes[0], boxes[1], cfg)
	}
	cfg.Forward = time.Nanosecond
	_, err := move.Run(ctx, boxes[0], boxes[1], cfg)
	return err
}

// moveAndWait runs a move in a child process, and waits at the chosen point to be killed.
func moveAndWait(stdin io.Reader, out *json.Encoder, d dialect.Dialect, db *sql.DB, spec childSpec, reopen Reopen) error {
	toDialect, toDB, err := reopen(spec.Move.Source)
	if err != nil {
		return err
	}
	defer toDB.Close()
	from, fromErr := outbox.New(db, d, configOf(spec.Tables))
	to, toErr := outbox.New(toDB, toDialect, configOf(spec.Move.Tables))
	if err := errors.Join(fromErr, toErr, out.Encode(fromChild{Up: true})); err != nil {
		return err
	}
	stop := func(p point) {
		_ = out.Encode(fromChild{Stopped: p})
		_, _ = io.Copy(io.Discard, stdin) // returns when the parent exits
	}
	if err := spec.Move.run(context.Background(), from, to, stop); err != nil {
		return err
	}
	stop(atMoved)
	return nil
}

type stepStore struct {
	dialect.Store
	stepper *stepper
}

func (s stepStore) Unwrap() dialect.Store { return s.Store }

// Move implements [dialect.Mover].
func (s stepStore) Move(db dialect.DB) dialect.Move {
	mover, _ := dialect.As[dialect.Mover](s.Store)
	s.stepper.Move = mover.Move(db)
	return s.stepper
}

// stepper wraps one side of a move and stops at its points.
type stepper struct {
	dialect.Move
	attempt    *moveAttempt
	side       string
	stop       func(point)
	statements int // statements left until the stop point inside the current change
}

func (s *stepper) at(name string) error {
	if a := s.attempt; slices.Contains(a.Seen, point(name)) || scenario.Rand(a.Seed, name).IntN(a.Every) > 0 {
		return nil
	}
	s.stop(point(name))
	return inject(dialect.OutcomeUnknown, name)
}

func (s *stepper) before(st sqlhook.Statement) error {
	if name := opOf(st.Ctx); name != "" && st.InTx && st.Kind != "rollback" {
		s.statements--
		if s.statements == 0 || st.Kind == "commit" {
			return s.at("inside " + name)
		}
	}
	return nil
}

func (s *stepper) step(ctx context.Context, change func(context.Context) error, what ...any) error {
	name := fmt.Sprint(s.side, what)
	s.statements = 3 + scenario.Rand(s.attempt.Seed, name).IntN(8)
	if err := change(context.WithValue(ctx, opKey{}, name)); err != nil {
		return err
	}
	return s.at("after " + name)
}

func (s *stepper) Claim(ctx context.Context) error { return s.step(ctx, s.Move.Claim, "claim") }

func (s *stepper) AllowSeq(ctx context.Context) error {
	return s.step(ctx, s.Move.AllowSeq, "allow seq")
}

func (s *stepper) SetSeq(ctx context.Context, last int64) error {
	return s.step(ctx, func(ctx context.Context) error { return s.Move.SetSeq(ctx, last) }, "set seq", last > 1000)
}

func (s *stepper) Rehearse(ctx context.Context, table dialect.Table) error {
	return s.step(ctx, func(ctx context.Context) error { return s.Move.Rehearse(ctx, table) }, "rehearse")
}

func (s *stepper) Fence(ctx context.Context, table dialect.Table, text string, open bool) error {
	return s.step(ctx, func(ctx context.Context) error { return s.Move.Fence(ctx, table, text, open) }, "fence", table, open)
}

func (s *stepper) Unfence(ctx context.Context, table dialect.Table) error {
	return s.step(ctx, func(ctx context.Context) error { return s.Move.Unfence(ctx, table) }, "unfence", table)
}

func (s *stepper) HoldLanes(ctx context.Context, owner string, force bool) error {
	return s.step(ctx, func(ctx context.Context) error { return s.Move.HoldLanes(ctx, owner, force) }, "hold lanes", owner, force)
}

func (s *stepper) FreeLanes(ctx context.Context, epochs int64) error {
	return s.step(ctx, func(ctx context.Context) error { return s.Move.FreeLanes(ctx, epochs) }, "free lanes")
}

// Write names a change after the state that precedes it, so that every attempt uses the same name.
func (s *stepper) Write(ctx context.Context, change dialect.Change) error {
	before, err := s.State(ctx)
	if err != nil || change.Table == "" && bytes.Equal(before, change.State) {
		return errors.Join(err, s.Move.Write(ctx, change))
	}
	sum := crc32.ChecksumIEEE(fmt.Append(before, change.Delete))
	return s.step(ctx, func(ctx context.Context) error { return s.Move.Write(ctx, change) }, "write", change.Table, sum)
}
