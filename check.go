package outbox

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/diagnose"
	"github.com/outbox-suite/outbox/internal/shell"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Check compares the database with what the outbox needs: server version, driver,
// session settings, tables, counters, schema version and number of lanes. The error
// matches [ErrNotReady] and names every problem with its remedy. Findings that do not
// stop the outbox go to Config.Logger, once each. If the outbox has moved, the error says
// where and also matches [ErrMoved].
func (o *Outbox) Check(ctx context.Context) error {
	in, err := o.store.Inspect(ctx, o.db)
	if err != nil {
		return o.wrap("check", err)
	}
	o.noteMove(ctx, &in)
	for _, warning := range o.Warnings(in) {
		o.warn(ctx, warning)
	}
	if problems := o.Problems(in); len(problems) > 0 {
		err = fmt.Errorf("check (%s): %w: %s", o.dialect.Name(), ErrNotReady, strings.Join(problems, "; "))
	}
	if in.MovedTo != "" {
		return movedError{err}
	}
	return err
}

// warn logs each distinct warning once.
func (o *Outbox) warn(ctx context.Context, warning string) {
	warning = shell.Address(warning, shell.Selector(o.tables))
	_, logged := o.warned.LoadOrStore(warning, nil)
	if !logged {
		cmp.Or(o.logger, slog.Default()).WarnContext(ctx, "outbox needs attention", "engine", o.dialect.Name(), "finding", warning)
	}
}

// Problems returns the findings of an inspection that keep the outbox from working, each with its remedy.
func (o *Outbox) Problems(in dialect.Inspection) []string {
	problems := slices.Clone(in.Problems)
	switch needed, newest := o.versions(); {
	case in.Version == 0 && in.Lanes > 0 && len(problems) > 0: // the engine found emptied tables
	case in.Version == 0 && slices.ContainsFunc(problems, sqlstore.IsNotOurs):
	case in.Version == 0:
		where := ""
		if o.tables.Schema != "" {
			where = fmt.Sprintf(" in schema %q", o.tables.Schema)
		}
		problems = append(problems, fmt.Sprintf("the tables with prefix %q do not exist%s: run `outbox migrate`, call Migrate, or check schema and prefix", o.tables.Prefix, where))
	case in.Version < needed:
		problems = append(problems, fmt.Sprintf("the schema is version %d and this program needs %d: %s", in.Version, needed, diagnose.Migrate))
	case cmp.Or(in.Serves, in.Version) > newest:
		problems = append(problems, fmt.Sprintf("the schema is version %d and this program knows %d: upgrade the program", in.Version, newest))
	}
	if in.Version > 0 && in.Lanes != o.tables.Lanes {
		problems = append(problems, (&dialect.LanesError{Schema: in.Lanes, Set: o.tables.Lanes}).Error())
	}
	return shell.AddressAll(problems, shell.Selector(o.tables))
}

// Warnings returns the findings of an inspection that deserve attention but do not stop the
// outbox, each with its remedy.
func (o *Outbox) Warnings(in dialect.Inspection) []string {
	warnings := slices.Clone(in.Warnings)
	if needed, newest := o.versions(); needed <= in.Version && in.Version < newest {
		warnings = append(warnings, fmt.Sprintf("the schema is version %d and works, but version %d is available: %s", in.Version, newest, diagnose.Migrate))
	}
	return shell.AddressAll(warnings, shell.Selector(o.tables))
}

// versions returns the oldest schema this program runs on and the newest it knows.
func (o *Outbox) versions() (needed, newest int) {
	for _, step := range o.store.Steps() {
		newest = step.Version
		if !step.Optional {
			needed = step.Version
		}
	}
	return needed, newest
}

// Inspect reports the state of the server and the schema.
func (o *Outbox) Inspect(ctx context.Context) (dialect.Inspection, error) {
	in, err := o.store.Inspect(ctx, o.db)
	if err == nil {
		o.noteMove(ctx, &in)
	}
	return in, o.wrap("inspect", err)
}
