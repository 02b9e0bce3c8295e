package selection

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// A nearMiss learns from searches whether their headers were off by only case or spaces. It is safe for concurrent use.
//
// It travels in a context, so that every search can feed it, and none has to read the tables twice.
type nearMiss struct {
	mu      sync.Mutex
	matched bool
	headers map[string]string
}

type nearMissKey struct{}

// WatchHeaders returns a context whose searches report to a new nearMiss.
func WatchHeaders(ctx context.Context) context.Context {
	return context.WithValue(ctx, nearMissKey{}, new(nearMiss))
}

// HeaderHint names the headers that would have matched, if the searches under ctx have found nothing. It returns ""
// if there are none, or if ctx is not from [WatchHeaders].
func HeaderHint(ctx context.Context) string {
	m, ok := ctx.Value(nearMissKey{}).(*nearMiss)
	if !ok {
		return ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.matched || m.headers == nil {
		return ""
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(m.headers)) {
		pairs = append(pairs, fmt.Sprintf("%q", name+"="+m.headers[name]))
	}
	return "case and spaces matter in a header: none matches exactly, but a message has " + strings.Join(pairs, " and ")
}

// matches is like accepts, and reports to the context's [nearMiss].
func (f *Filter) matches(ctx context.Context, r *Row, begun int64) bool {
	accepted := f.accepts(r, begun)
	m, watched := ctx.Value(nearMissKey{}).(*nearMiss)
	if !watched || r.NearHeaders == nil && !r.HasHeaders {
		return accepted
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.matched = m.matched || accepted
	if m.headers == nil && r.NearHeaders != nil {
		rest := *f
		rest.Headers = nil
		if rest.accepts(r, begun) {
			m.headers = r.NearHeaders
		}
	}
	return accepted
}
