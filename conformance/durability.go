package conformance

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
)

// durability returns Report.Durability. It is empty for an engine from another module, and after an error.
func durability(ctx context.Context, target *Target) (settings []string) {
	db, err := target.Open(ctx)
	if err != nil {
		return nil
	}
	defer db.Close()
	base, err := baseline.Of(ctx, target.Dialect.Name(), db)
	if err != nil {
		return nil
	}
	relevant := slices.DeleteFunc(base.Settings, func(s baseline.Setting) bool { return len(s.Durable) == 0 })
	values, _ := baseline.Read(ctx, db, relevant)
	for i, s := range relevant {
		settings = append(settings, s.Name+"="+values[i])
	}
	return settings
}
