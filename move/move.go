package move

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// Errors to test for with [errors.Is].
var (
	// ErrRefused means that the outboxes do not allow this move or its cancellation. The text
	// says why.
	ErrRefused = errors.New("refused")
	// ErrDiffers means that the copy is not equal to the source. The target stays closed.
	ErrDiffers = errors.New("the copy differs from the source")
	// ErrTakenOver means that another process has resumed or canceled the move.
	ErrTakenOver = dialect.ErrTakenOver
)

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRefused, fmt.Errorf(format, args...))
}

// tables lists what a move carries. Ready comes first; see shift.
var tables = []dialect.Table{
	dialect.ReadyTable, dialect.ParkedTable, dialect.RevisionTable, dialect.InboxTable,
	dialect.ProgressTable, dialect.AuditTable, dialect.DoneTable,
}

// Run moves an outbox. The target must be empty; Run creates its tables if they are missing.
// Both database users must own their tables. The source keeps its rows, fenced for good.
// Other outboxes of the database stay behind, so call Run for each consumer's too.
//
// After an error or a crash, call Run again to resume, or [Cancel]. Until then, both sides may
// stay fenced. If the move has already finished, Run only returns its report.
func Run(ctx context.Context, from, to *outbox.Outbox, cfg Config) (Report, error) {
	m, err := newMover(from, to, cfg)
	if err != nil {
		return Report{}, err
	}
	if err := m.run(ctx); err != nil {
		return Report{}, fmt.Errorf("%s: %w%s", m.stage, err, m.advice(err))
	}
	return m.to.Report, nil
}

// mover is one process's attempt at a move.
type mover struct {
	from, to *side
	cfg      Config
	stage    Stage
	totals   []int64 // the rows of each table
}

func newMover(from, to *outbox.Outbox, cfg Config) (m *mover, err error) {
	if from == nil || to == nil {
		return nil, &outbox.InvalidError{Field: "source and target", Reason: "are required"}
	}
	m = new(mover)
	m.cfg, err = cfg.withDefaults(to)
	if err != nil {
		return nil, err
	}
	m.from, err = newSide("source", from, m.cfg)
	if err != nil {
		return nil, err
	}
	m.to, err = newSide("target", to, m.cfg)
	return m, err
}

// A step is one operation of a move. It can be repeated after an interruption.
type step func(context.Context) error

// steps runs the steps of a stage until one fails.
func (m *mover) steps(ctx context.Context, stage Stage, steps ...step) error {
	for _, step := range steps {
		m.stage = stage
		m.progress("", 0)
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (m *mover) progress(table dialect.Table, rows int64) {
	m.cfg.OnProgress(Progress{Stage: m.stage, Table: table, Rows: rows})
}

// advance reports progress in a table whose rows measure has counted.
func (m *mover) advance(table dialect.Table, rows int64) {
	at := slices.Index(tables, table)
	p := Progress{Stage: m.stage, Table: table, Rows: rows, Total: max(rows, m.totals[at])}
	p.Done, p.All = p.Rows, p.Total
	for i, total := range m.totals {
		if i != at {
			p.All += total
		}
		if i < at {
			p.Done += total
		}
	}
	m.cfg.OnProgress(p)
}

// each returns a step that runs an operation of s on every table.
func (m *mover) each(s *side, op func(context.Context, dialect.Table) error) step {
	return func(ctx context.Context) error {
		for _, table := range tables {
			m.progress(table, 0)
			if err := s.do(ctx, func(ctx context.Context) error { return op(ctx, table) }); err != nil {
				return err
			}
		}
		return nil
	}
}

// run carries out the move. It chooses each stage from the stored state alone, so a resumed move
// takes the same path as a new one.
func (m *mover) run(ctx context.Context) error {
	from, to := m.from, m.to
	// Check the states before claiming too, so that a mistaken command does not take over another move.
	err := m.steps(ctx, Checking, m.peek, m.apart, m.stillFenced, m.match, m.originals, m.migrated)
	if err == nil && from.free() {
		err = m.steps(ctx, Checking, m.prepare)
	}
	if err == nil && !m.finished() {
		err = m.steps(ctx, Checking, from.asOwner(from.claim), to.asOwner(to.claim), m.distinct, m.match, m.originals, m.remember)
	}
	for err == nil && !m.finished() {
		switch {
		case to.free():
			err = m.steps(ctx, Checking, from.asOwner(m.each(from, from.db.Rehearse)), to.asOwner(m.each(to, to.db.Rehearse)), m.reserve)
		case to.Phase == reserved:
			err = m.steps(ctx, Reserving, m.fenceTarget, to.asOwner(m.rehearseSeq), m.leave, to.enter(filling))
		case !from.Fenced:
			err = m.fenceSource(ctx)
		case to.Tables < len(tables):
			err = m.steps(ctx, Copying, m.copy)
		case from.Phase == leaving:
			err = m.steps(ctx, Comparing, m.compare, m.raiseSeq, m.reportControls, m.decide)
		case !to.Ruled:
			err = m.steps(ctx, Opening, m.reportControls, m.copyPositions, m.copyReceivers, m.copyLog, m.copyRules)
		case to.Phase == filling:
			err = m.steps(ctx, Opening, m.copyHorizon, m.awaitLeases, m.awaitRelays, m.catchUp, m.each(to, to.db.Unfence), m.openLanes, to.enter(open))
		default:
			err = m.forward(ctx)
			if err == nil {
				err = m.steps(ctx, Closing, m.refuseProducers, m.catchUp, from.hold(dialect.MovedTo+from.Name), to.enter(arrived))
			}
		}
	}
	return err
}

func (m *mover) finished() bool { return m.from.Phase == left && m.to.Phase == arrived }

// reserve records on the target which source it waits for.
func (m *mover) reserve(ctx context.Context) error {
	m.to.state = state{Self: m.to.Self, Move: rand.Text(), Phase: reserved, Source: m.from.Self, Peer: m.from.identity, Undecided: true}
	return m.to.save(ctx)
}

// leave records the move and its settings on the source.
func (m *mover) leave(ctx context.Context) error {
	if m.from.Phase == leaving {
		return nil
	}
	since, err := m.since(ctx)
	if err != nil {
		return err
	}
	m.from.state = state{Self: m.from.Self, Move: m.to.Move, Phase: leaving, Peer: m.to.identity, Name: m.cfg.Name, Forward: m.cfg.Forward > 0, Since: since}
	return m.from.save(ctx)
}

// decide hands the outbox over to the target. It updates the target first, so that [Abandon] refuses from then on.
func (m *mover) decide(ctx context.Context) error {
	m.to.Undecided = false
	if err := m.to.save(ctx); err != nil {
		return err
	}
	return m.from.enter(left)(ctx)
}

// advice returns a suffix for the error text that says what may still be fenced, and what to do.
func (m *mover) advice(err error) string {
	switch {
	case errors.Is(err, ErrRefused), errors.Is(err, ErrDiffers), errors.Is(err, ErrTakenOver):
		return ""
	case m.from.Phase == left:
		return "; messages may wait until you run the move again"
	case m.from.Phase == leaving:
		return "; the source may be fenced until you run the move again or cancel it"
	case m.to.Phase == reserved:
		return "; the target may be fenced until you run the move again or cancel it"
	}
	return ""
}
