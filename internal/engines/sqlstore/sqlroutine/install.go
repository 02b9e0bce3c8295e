package sqlroutine

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Installed names the routines that [Install] has written. Only the replaced ones have grants.
type Installed struct{ Created, Replaced []string }

// All returns the names in alphabetical order.
func (i Installed) All() []string {
	return slices.Sorted(slices.Values(slices.Concat(i.Created, i.Replaced)))
}

// Install creates the store's routines that are missing or out of date. It writes nothing if all are current. The
// outbox works without them, so a failure is only a warning, which ends with its remedy.
func Install(ctx context.Context, store *engine.Engine, db dialect.DB) (done Installed, warning string) {
	e, ok := Of(store)
	if !ok {
		return Installed{}, ""
	}
	var found []optional.FoundRoutine
	var outdated []optional.Routine
	plan := func(tx *sql.Tx) (err error) {
		found, err = e.List(ctx, tx)
		if err == nil {
			outdated, err = outdatedOf(e, found)
		}
		return err
	}
	err := e.Read(ctx, db, plan)
	if err == nil && len(outdated) > 0 {
		err = e.Alter(ctx, db, func(tx *sql.Tx) error {
			if err := plan(tx); err != nil { // another process may have been faster
				return err
			}
			return done.write(ctx, tx, e, outdated, found)
		})
	}
	switch {
	case err == nil:
		return done, ""
	case e.Blind != nil && e.Blind(err) && len(found) > 0 && !slices.Contains(Names(outdated), found[0].Name):
		return Installed{}, "" // a service's role sees only its own routines, and they are current
	}
	warning = "the routines for producers in other languages were not created or updated; programs in Go do not need them: " + err.Error()
	if remedy := e.Remedy(err); remedy != "" {
		warning += ": " + remedy
	}
	return Installed{}, warning
}

// write creates or replaces routines. It begins only when it has all statements.
func (i *Installed) write(ctx context.Context, tx *sql.Tx, e optional.Routines, routines []optional.Routine, found []optional.FoundRoutine) (err error) {
	*i = Installed{} // Alter may try again
	var statements []string
	for _, r := range routines {
		old := find(found, r.Name)
		keepsGrants := old >= 0
		if old >= 0 && e.Replace != nil {
			r.Create, keepsGrants, err = e.Replace(ctx, tx, r, found[old])
			if err != nil {
				return err
			}
		}
		statements = append(statements, r.Create...)
		if keepsGrants {
			i.Replaced = append(i.Replaced, r.Name)
		} else {
			i.Created = append(i.Created, r.Name)
		}
	}
	return execAll(ctx, tx, statements)
}

func find(found []optional.FoundRoutine, name string) int {
	return slices.IndexFunc(found, func(f optional.FoundRoutine) bool { return f.Name == name })
}

// outdatedOf returns the routines to create or replace.
func outdatedOf(e optional.Routines, found []optional.FoundRoutine) (routines []optional.Routine, err error) {
	mark := Mark(e.Lanes)
	for _, r := range e.All {
		current := 0
		for _, f := range found {
			switch v := versionOf(f); {
			case f.Name != r.Name:
			case v == 0:
				return nil, fmt.Errorf("the name %q belongs to a routine of yours: rename it and migrate again, or keep using it", f.Name)
			case v > version:
				return nil, nil // a newer program maintains them
			case strings.Contains(f.Text, mark) && !f.Broken:
				current++
			}
		}
		if current != strings.Count(strings.Join(r.Create, ""), mark) {
			routines = append(routines, r)
		}
	}
	return routines, nil
}

// versionOf returns the version in the routine's mark, or 0 if it has no mark.
func versionOf(f optional.FoundRoutine) (v int) {
	_, rest, _ := strings.Cut(f.Text, markStart)
	_, _ = fmt.Sscanf(rest, "%d", &v) // v stays 0 on an error
	return v
}

// Drop drops the store's routines, if it has any. It leaves a user's routines alone.
func Drop(ctx context.Context, store *engine.Engine, db dialect.DB) error {
	e, ok := Of(store)
	if !ok {
		return nil
	}
	var statements []string
	err := e.Read(ctx, db, func(tx *sql.Tx) error {
		found, err := e.List(ctx, tx)
		for _, f := range found {
			if versionOf(f) > 0 {
				statements = append(statements, f.Drop)
			}
		}
		return err
	})
	if err != nil || len(statements) == 0 {
		return err
	}
	return e.Alter(ctx, db, func(tx *sql.Tx) error { return execAll(ctx, tx, statements) })
}

func execAll(ctx context.Context, tx *sql.Tx, statements []string) error {
	for _, statement := range statements {
		if err := sqlstore.Exec(ctx, tx, statement); err != nil {
			return err
		}
	}
	return nil
}
