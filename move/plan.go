package move

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// Plan counts what [Run] would carry, and checks that the target is empty and can store every row.
// It changes nothing, so it cannot test the users' privileges.
func Plan(ctx context.Context, from, to *outbox.Outbox, cfg Config) (Report, error) {
	m, err := newMover(from, to, cfg)
	if err == nil {
		err = m.steps(ctx, Checking, m.peek, m.apart, m.stillFenced, m.match, m.originals)
	}
	switch {
	case err != nil:
		return Report{}, err
	case m.finished():
		return Report{}, m.gone()
	case !m.from.free():
		return Report{}, refuse("the move has begun: run it again to finish it")
	}
	return m.plan(ctx)
}

// peek reads both states without a claim.
func (m *mover) peek(ctx context.Context) error {
	if err := m.from.peek(ctx); err != nil {
		return err
	}
	return m.to.peek(ctx)
}

// peek reads the state, if the outbox exists.
func (s *side) peek(ctx context.Context) error {
	in, err := get(ctx, s, s.box.Inspect)
	s.identity, s.schema, s.version = in.Identity, in.Schema, in.Version
	switch set := s.box.Tables().Lanes; {
	case err != nil || in.Version == 0:
		return err
	case in.Lanes != set:
		return refuse("%s: %w", s.role, &dialect.LanesError{Schema: in.Lanes, Set: set})
	}
	return s.asOwner(s.load)(ctx)
}

// stillFenced checks that a source recorded as fenced still has its lanes held by the move. Restoring
// an older dump removes the fence, but leaves the table with the move's state.
func (m *mover) stillFenced(ctx context.Context) error {
	if !m.from.Fenced || m.from.Phase == staying {
		return nil
	}
	lanes, err := m.from.lanes(ctx)
	if err != nil {
		return err
	}
	for _, lane := range lanes {
		if frozen.IsMoveAway(lane.Owner) {
			return nil
		}
	}
	return refuse("the source has lost the fence of its move to %s: if it was restored, drop its table %s_move, and move to an empty target",
		m.from.Name, m.from.box.Tables().Prefix)
}

// match checks that the two states belong to one move, or to none.
func (m *mover) match(context.Context) error {
	from, to := m.from, m.to
	same := m.paired()
	switch {
	case from.Phase == left && same && to.Phase != reserved, from.Phase == leaving && same && (to.Phase == reserved || to.Phase == filling):
		return nil
	case from.Phase == left:
		return m.gone()
	case from.Phase == leaving:
		return refuse("the source is moving to %s, which is not this target: finish or cancel that move", from.Name)
	case from.Phase == staying:
		return refuse("a cancellation was interrupted: cancel again")
	case !from.free():
		return refuse("the source is the target of another move: finish or cancel that one")
	case to.free(), to.Phase == reserved && to.Source == from.Self:
		return nil
	case to.Phase == filling && to.Source == from.Self:
		return refuse("the target holds rows of a canceled move: cancel again")
	case to.Phase == left:
		return refuse("the target itself has moved to %s: use another prefix, or drop its tables, including %s_move", to.Name, to.box.Tables().Prefix)
	}
	return refuse("the target is part of another move: finish or cancel that one, or run outbox move --abandon if its source is gone")
}

// migrated checks that both sides of an unfinished move have the newest schema. [mover.prepare] sees to that in a new move.
func (m *mover) migrated(context.Context) error {
	if m.from.free() || m.finished() {
		return nil
	}
	for _, s := range []*side{m.from, m.to} {
		steps := s.engine.Steps()
		if newest := steps[len(steps)-1].Version; s.version < newest {
			return refuse("the %s has schema version %d, and the move needs %d: run outbox migrate on it as the tables' owner, and then run the move again",
				s.role, s.version, newest)
		}
	}
	return nil
}

func (m *mover) gone() error { return refuse("%w to %s: use it there", outbox.ErrMoved, m.from.Name) }

// distinct checks that source and target are different outboxes. If they are the same, claiming the target has ended
// the claim on the source. Comparing addresses would prove nothing, and a restored backup has the same Self.
func (m *mover) distinct(ctx context.Context) error {
	err := m.from.save(ctx)
	if errors.Is(err, ErrTakenOver) && m.from.Self == m.to.Self {
		return refuse("the target is the source: name another database, schema or prefix")
	}
	return err
}

// asOwner wraps a step that needs privileges, and adds the required privileges to its error.
func (s *side) asOwner(try step) step {
	return func(ctx context.Context) error {
		err := try(ctx)
		if err == nil || s.box.Dialect().Classify(err) != dialect.Other || errors.Is(err, ErrTakenOver) {
			return err
		}
		return fmt.Errorf("%w (the user must own the tables, and be allowed to create tables and triggers)", err)
	}
}

// rehearseSeq checks that the users may read the source's seq counter and set the target's.
func (m *mover) rehearseSeq(ctx context.Context) error {
	if _, err := get(ctx, m.from, m.from.db.LastSeq); err != nil {
		return err
	}
	return m.to.raiseSeq(ctx, 0)
}

// prepare checks a new move and creates the target's tables.
func (m *mover) prepare(ctx context.Context) error {
	if _, err := m.plan(ctx); err != nil || !m.to.free() {
		return err
	}
	if _, err := get(ctx, m.to, m.to.box.Migrate); err != nil {
		return err
	}
	return m.steps(ctx, Checking, m.to.peek, func(ctx context.Context) error { return m.to.do(ctx, m.to.box.Check) }, m.checkTargetLog)
}

func (m *mover) plan(ctx context.Context) (report Report, err error) {
	if err := m.steps(ctx, Checking, func(ctx context.Context) error { return m.from.do(ctx, m.from.box.Check) }, m.unhidden, m.unfiltered, m.checkTarget); err != nil {
		return report, err
	}
	report.Controls, err = m.from.countControls(ctx)
	if err != nil {
		return report, err
	}
	check, err := get(ctx, m.to, m.to.db.Checker)
	if err != nil {
		return report, err
	}
	since, err := m.since(ctx)
	if err != nil {
		return report, err
	}
	report.Subscribers, err = m.checkSubscribers(ctx, since)
	if err != nil {
		return report, err
	}
	// Fix where the scan ends, or it might never catch up with busy producers.
	marks, err := get(ctx, m.from, m.from.db.Marks)
	if err != nil {
		return report, err
	}
	now := &state{Since: since, Cut: &marks}
	if err := m.measure(ctx, now); err != nil {
		return report, err
	}
	for i, table := range tables {
		span, total := now.span(table), m.totals[i]
		var rows int64
		err = m.from.scan(ctx, span, nil, func(records []dialect.Record) error {
			report.add(table, records)
			rows += int64(len(records))
			m.advance(table, rows)
			if err := fits(check, table, records); err != nil {
				return refuse("%w: raise the limit, or remove the row from the source", err)
			}
			if rows >= total {
				return errEnough
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			return report, err
		}
	}
	if m.cfg.Forward > 0 && report.Revisions > 0 {
		return report, refuse("the source counts revisions, and two databases cannot count one key: move without forwarding")
	}
	return report, nil
}

var errEnough = errors.New("end of the scan")

// fits returns an error that names the first record that the target cannot store, or nil.
func fits(check func(dialect.Table, *dialect.Record) error, table dialect.Table, records []dialect.Record) error {
	for i := range records {
		if err := check(table, &records[i]); err != nil {
			which := "a row"
			if id := records[i].ID; len(id) == len(uuid.Nil) {
				which = uuid.UUID(id).String()
			}
			return fmt.Errorf("the target cannot store %s from %s: %w", which, table, err)
		}
	}
	return nil
}

// unfiltered refuses a source whose row policies may hide rows, since those would stay behind unseen.
func (m *mover) unfiltered(ctx context.Context) error {
	if filters, _ := m.from.engine.Filters(ctx, m.from.box.DB(), slices.Concat(sqlstore.TableNames...)...); len(filters) > 0 {
		return refuse("rows of the source could stay behind unseen: %s", filters[0])
	}
	return nil
}

// checkTarget checks that the target is either missing, or usable and empty.
func (m *mover) checkTarget(ctx context.Context) error {
	in, err := get(ctx, m.to, m.to.box.Inspect)
	if err != nil || in.Version == 0 && !slices.ContainsFunc(in.Problems, sqlstore.IsNotOurs) || !m.to.free() {
		return err
	}
	if len(in.Problems) > 0 {
		return refuse("target: %s", strings.Join(in.Problems, "; "))
	}
	if err := m.checkEmpty(ctx); errors.Is(err, ErrRefused) || m.to.box.Dialect().Classify(err) != dialect.Missing {
		return err
	}
	return nil // the migration adds the missing table
}

func (m *mover) checkEmpty(ctx context.Context) error {
	for _, table := range tables {
		records, err := m.to.read(ctx, dialect.Span{Table: table}, nil, 1)
		if err != nil {
			return err
		}
		if len(records) > 0 && m.related() {
			return refuse("the target is a copy of the source, and has rows in %s: name an empty outbox, or a new schema or prefix", table)
		}
		if len(records) > 0 {
			return refuse("the target has rows in %s, or is the source: name an empty outbox, or a new schema or prefix", table)
		}
	}
	rules, err := m.to.rules(ctx)
	rules = slices.DeleteFunc(rules, func(e dialect.Entry) bool { return control.IsHandlers(e) || control.IsLog(e) }) // the service may have started there already
	if len(rules) > 0 {
		return refuse("the target has pauses, paces or longest ages in %s_control: name an empty outbox, or a new schema or prefix", m.to.box.Tables().Prefix)
	}
	return err
}

// since turns Config.Done into a time on the source.
func (m *mover) since(ctx context.Context) (int64, error) {
	marks, err := get(ctx, m.from, m.from.db.Marks)
	switch {
	case m.cfg.Done == 0:
		return 0, err
	case m.cfg.Done < 0:
		const year = 365 * 24 * time.Hour
		return marks.Now + year.Microseconds(), err
	}
	return max(0, marks.Now-m.cfg.Done.Microseconds()), err
}
