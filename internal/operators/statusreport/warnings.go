package statusreport

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// Warnings returns the warnings of an inspection, and those about the relays' brokers and about producers in other languages.
func Warnings(ctx context.Context, o *outbox.Outbox, found dialect.Inspection) []string {
	all := slices.Clip(o.Warnings(found))
	if warning := control.MixWarning(ctx, engine.Of(o), o.DB()); warning != "" {
		all = append(all, warning)
	}
	if wrong, age, ok := control.LastWrongHash(ctx, engine.Of(o), o.DB()); ok {
		all = append(all, fmt.Sprintf("a relay found a wrong key_hash %v ago, in message %.36s of topic %q, so its key may be published out of order: %s; "+
			"this warning ends a day after the last such message", age.Round(time.Second), wrong.ID, wrong.Topic, sqlroutine.HashRemedy(engine.Of(o), o.Tables().Prefix)))
	}
	all = append(all, sqlroutine.Warnings(ctx, engine.Of(o), o.DB())...)
	return shell.AddressAll(all, shell.Selector(o.Tables()))
}
