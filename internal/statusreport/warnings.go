package statusreport

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/shell"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/wronghash"
)

// Warnings returns the warnings of an inspection, and those about producers in other languages.
func Warnings(ctx context.Context, o *outbox.Outbox, found dialect.Inspection) []string {
	all := slices.Concat(o.Warnings(found), wronghash.Warnings(ctx, o.Store(), o.DB(), o.Tables().Prefix), sqlroutine.Warnings(ctx, o.Store(), o.DB()))
	return shell.AddressAll(all, shell.Selector(o.Tables()))
}
