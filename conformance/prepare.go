package conformance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/move"
)

// This file examines the server before any scenario. A refused setting or a missing privilege would fail every
// scenario, though it breaks no promise.

// server inspects the server. It fails if an earlier run has left tables.
func server(ctx context.Context, target Target) (in dialect.Inspection, err error) {
	db, err := target.Open(ctx)
	if err != nil {
		return in, fmt.Errorf("open: %w", err)
	}
	defer db.Close()
	store, err := target.Dialect.Bind(tablesOf(&target, "check"))
	if err != nil {
		return in, err
	}
	in, err = store.Inspect(ctx, db)
	if err != nil {
		return in, fmt.Errorf("inspect the server: %w", err)
	}
	if in.Version != 0 {
		return in, errors.New("tables of an earlier run stand in the way: remove them")
	}
	return in, nil
}

// prepare checks that the chosen scenarios can run, and sets target.losesCommits. It returns the server's name and warnings.
func prepare(ctx context.Context, target *Target, chosen []Scenario) (name string, warnings []string, err error) {
	found, err := server(ctx, *target)
	if err != nil {
		return "", nil, err
	}
	moves := slices.ContainsFunc(chosen, func(s Scenario) bool {
		return slices.Contains(s.Needs, Moves) && target.meets(s.Needs...) && target.Skip[s.Name] == ""
	})
	res := try(ctx, target, &Scenario{run: func(t *trial) { t.rehearse(moves) }}) //nolint:contextcheck // the trial has ctx
	warnings = found.Warnings
	switch {
	case res.Status == Passed:
		for _, warning := range res.Notes {
			if !slices.Contains(warnings, warning) {
				warnings = append(warnings, warning)
			}
		}
	case res.TimedOut: // the scenarios report that themselves
	case len(found.Problems) > 0: // they may have prevented the migration
		return found.Server, warnings, fmt.Errorf("no scenario ran: %s", refusal(found.Problems))
	default:
		return found.Server, warnings, fmt.Errorf("no scenario ran: set up tables: %s", cmp.Or(res.Got, res.Reason))
	}
	target.losesCommits = slices.ContainsFunc(warnings, diagnose.IsNotDurable)
	return found.Server, warnings, nil
}

// refusal says that relays do not accept a server.
func refusal(problems []string) string {
	return "relays would refuse to start: " + strings.Join(problems, "; ")
}

// rehearse checks the new tables and, if moves is set, moves them. Its notes are the servers' warnings.
func (t *trial) rehearse(moves bool) {
	for _, warning := range t.checkAsRelay() {
		t.note("%s", warning)
	}
	if !moves {
		return
	}
	to := t.destination()
	for _, warning := range to.checkAsRelay() {
		t.note("on the moves' target: %s", warning)
	}
	_, err := move.Run(t.ctx, t.box, to.box, moveConfig())
	t.must(err, "move an empty outbox")
}

// checkAsRelay ends the trial if a relay would refuse to start, or could not delete. It returns the relay's warnings.
func (t *trial) checkAsRelay() []string {
	box := t.newBox(t.as(&t.tables, Relay), t.target.Dialect)
	in, err := box.Inspect(t.ctx)
	t.must(err, "inspect as a relay")
	if problems := box.Problems(in); len(problems) > 0 {
		t.fail("%s", refusal(problems))
	}
	// On some servers, the user that creates a table does not get all privileges on it. The migration has used the others.
	if names := tableNames(box); len(names) > 0 {
		tx := t.beginTx(t.db) // the session may have autocommit off
		_, err = tx.ExecContext(t.ctx, "DELETE FROM "+names[0]+" WHERE 1 = 0")
		t.must(err, "the user must be allowed to delete rows")
		t.must(tx.Rollback(), "roll back")
	}
	return box.Warnings(in)
}
