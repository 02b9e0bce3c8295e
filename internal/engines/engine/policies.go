package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// policyTimeout bounds a look at the catalog, which may be slow on a large site.
const policyTimeout = 5 * time.Second

// Filters describes the row policies that may hide rows of some tables from the user. If one hides all rows, it also returns
// an error that matches [ErrNotReady]. A look that fails has no evidence, and finds nothing.
func (e *Engine) Filters(ctx context.Context, db dialect.DB, tables ...string) (findings []string, refusal error) {
	find := e.SQL().RowPolicies
	if find == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, policyTimeout)
	defer cancel()
	policies, _ := find(ctx, db, tables)
	for _, p := range policies {
		findings = append(findings, p.Finding)
		if p.HidesAll {
			refusal = fmt.Errorf("%w: %s", ErrNotReady, p.Finding)
		}
	}
	return findings, refusal
}
