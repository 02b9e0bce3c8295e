package outbox

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlroutine"
)

// Migrate creates or upgrades the tables and returns the versions it applied. On
// engines with schemas, it also creates Config.Schema if that is missing. Several
// processes may call it at once.
//
// If the database refuses an upgrade that the outbox can run without, for example because
// the user may not create tables, Migrate logs a warning and returns no error. The same goes for the
// routines that producers in other languages call (docs/producers.md), which Migrate creates last.
func (o *Outbox) Migrate(ctx context.Context) ([]int, error) {
	applied, err := o.store.Migrate(ctx, o.db)
	if err != nil && len(applied) == 0 && o.dialect.Classify(err) == dialect.Other && o.lacksOnlyOptionalSteps(ctx) {
		o.warn(ctx, "an optional schema upgrade failed: run `outbox migrate` as the tables' owner: "+err.Error())
		return nil, nil
	}
	if err != nil {
		return applied, o.wrap("migrate", err)
	}
	_, warning := sqlroutine.Install(ctx, o.store, o.db)
	if warning != "" {
		o.warn(ctx, warning)
	}
	return applied, nil
}

// lacksOnlyOptionalSteps reports whether the schema is out of date but works.
func (o *Outbox) lacksOnlyOptionalSteps(ctx context.Context) bool {
	in, err := o.store.Inspect(ctx, o.db)
	_, newest := o.versions()
	return err == nil && in.Version < newest && len(o.Problems(in)) == 0
}

// Schema returns the DDL of the tables, for people to read or run. `outbox schema --routines` prints that of the routines.
func (o *Outbox) Schema() []dialect.Step { return o.store.Steps() }
