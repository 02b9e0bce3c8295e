package router

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/outbox-suite/outbox/relay"
)

// Probe implements [relay.Prober]. It probes all destinations at once and names each in
// the result.
func (r *Router) Probe(ctx context.Context) (relay.Broker, error) {
	found, errs := make([]relay.Broker, len(r.routes)), make([]error, len(r.routes))
	seen := make(map[string]bool)
	var probes sync.WaitGroup
	for i, route := range r.routes {
		if p, ok := relay.As[relay.Prober](route.Publisher); ok && !seen[route.Name] {
			seen[route.Name] = true
			probes.Go(func() {
				defer func() {
					if v := recover(); v != nil {
						errs[i] = &relay.PanicError{Value: v, Stack: debug.Stack()}
					}
				}()
				found[i], errs[i] = p.Probe(ctx)
			})
		}
	}
	probes.Wait()
	var summaries, warnings []string
	for i, route := range r.routes {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("%s: %w", route.Name, errs[i])
		}
		if found[i].Summary != "" {
			summaries = append(summaries, route.Name+": "+found[i].Summary)
		}
		for _, w := range found[i].Warnings {
			warnings = append(warnings, route.Name+": "+w)
		}
	}
	return relay.Broker{Summary: strings.Join(summaries, "; "), Warnings: warnings}, errors.Join(errs...)
}
