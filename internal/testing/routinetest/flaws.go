package routinetest

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/harness/race"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// A flaw is a deliberate bug in the routines. The scenario must fail and say want.
type flaw struct {
	name, scenario, want string
	// call changes the arguments of the routines that enqueue.
	call func(c *optional.RoutineCall)
	// hidesError replaces their errors.
	hidesError bool
	// id changes the id that the inbox's routine gets.
	id func(id string) string
	// commits makes the routines that enqueue commit the caller's transaction.
	commits bool
}

var flaws = []flaw{
	{name: "Unescapes", scenario: "BytesAreExact", want: "altered", call: func(c *optional.RoutineCall) {
		if !c.Bytes && len(c.Payload) > 0 {
			c.Payload = bytes.ReplaceAll(c.Payload, []byte(`\\`), []byte(`\`))
		}
	}},
	{name: "EmptyIsNull", scenario: "BytesAreExact", want: "payload: empty", call: func(c *optional.RoutineCall) { c.Payload = append([]byte(nil), c.Payload...) }},
	{name: "TrimsKey", scenario: "BytesAreExact", want: "altered", call: func(c *optional.RoutineCall) { c.Key.V = strings.TrimRight(c.Key.V, " ") }},
	{name: "RandomID", scenario: "IDs", want: "want version 7", call: func(c *optional.RoutineCall) {
		if c.ID == "" {
			c.ID = uuid.NewString()
		}
	}},
	{name: "HidesDuplicate", scenario: "IDs", want: "want a duplicate's error", hidesError: true},
	{name: "WholeSeconds", scenario: "Delayed", want: "is due in", call: func(c *optional.RoutineCall) { c.Delay = c.Delay.Round(time.Second) }},
	{name: "Commits", scenario: "RollbackLeavesNothing", want: "after a rollback", commits: true},
	{name: "CutsTopic", scenario: "Limits", want: "accepted topic of 256 bytes", call: func(c *optional.RoutineCall) { c.Topic.V = c.Topic.V[:min(len(c.Topic.V), 255)] }},
	{name: "IgnoresMaxPayload", scenario: "Limits", want: "accepted payload of 101 bytes", call: func(c *optional.RoutineCall) { c.MaxPayload = 0 }},
	{name: "IgnoresHeaders", scenario: "RefusedIsNotWritten", want: "accepted the headers", call: func(c *optional.RoutineCall) { c.Headers = "" }},
	{name: "NamesNothing", scenario: "RefusedIsNotWritten", want: "want a refusal that names", hidesError: true},
	{name: "BelievesRevision", scenario: "Revisions", want: "accepted the key", call: func(c *optional.RoutineCall) { c.Revisions = false }},
	{name: "CountsNothing", scenario: "RevisionsAtOnce", want: "want no gap", call: func(c *optional.RoutineCall) { c.Revisions = false }},
	{name: "IgnoresCase", scenario: "Inbox", want: "the routine reports new", id: strings.ToLower},
	{name: "ForgetsIDs", scenario: "InboxAtOnce", want: "as new", id: func(string) string { return uuid.NewString() }},
}

// FindsFlaws breaks the target's routines in several ways, and expects a scenario to fail for each.
func FindsFlaws(t *testing.T, target conformance.Target) {
	t.Helper()
	for _, f := range flaws {
		t.Run(f.name, func(t *testing.T) {
			if race.Enabled && f.scenario == "BytesAreExact" {
				t.Skip("with the race detector, the scenario tests only some contents")
			}
			broken := target
			broken.Dialect = flawed{target.Dialect, f}
			if r := check(t, broken, "Routine/"+f.scenario)[0]; r.Status != conformance.Failed || !strings.Contains(r.Got, f.want) {
				t.Errorf("%s is %s (%s%s), want a failure with %q", r.Name, r.Status, r.Got, r.Reason, f.want)
			}
		})
	}
}

// flawed is a dialect whose routines have a flaw.
type flawed struct {
	dialect.Dialect
	flaw flaw
}

// Bind implements [dialect.Dialect].
func (d flawed) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := d.Dialect.Bind(tables)
	return flawedStore{store, d.flaw}, err
}

type flawedStore struct {
	dialect.Store
	flaw flaw
}

// Unwrap keeps the optional interfaces; see [dialect.As].
func (s flawedStore) Unwrap() dialect.Store { return s.Store }

// Routines implements [optional.RoutineHost].
func (s flawedStore) Routines() optional.Routines {
	sound, _ := sqlroutine.Of(storetest.Resolve(s.Store))
	e, f := sound, s.flaw
	e.Enqueue = func(ctx context.Context, tx *sql.Tx, c optional.RoutineCall) (string, error) {
		if f.call != nil {
			f.call(&c)
		}
		id, err := sound.Enqueue(ctx, tx, c)
		if f.hidesError && err != nil {
			err = errors.New("something is wrong")
		}
		if f.commits && err == nil {
			_, err = tx.ExecContext(ctx, "COMMIT AND CHAIN")
		}
		return id, err
	}
	if f.id != nil {
		e.Record = func(ctx context.Context, tx *sql.Tx, consumer, id string) (bool, error) {
			return sound.Record(ctx, tx, consumer, f.id(id))
		}
	}
	return e
}
