package serve

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/relay"
)

// probe checks the broker of each publisher that has not logged in yet. It ends the probes of the
// previous shop file, whose publishers may be closed next.
func (r *shopFleet) probe(ctx context.Context) {
	if r.stopProbes != nil {
		r.stopProbes()
	}
	ctx, r.stopProbes = context.WithCancel(ctx)
	sharing := make(map[*readiness.Login][]*shopfile.Served)
	for _, e := range r.file.Served {
		if e.Publisher != nil && e.Login().Err() != nil {
			sharing[e.Login()] = append(sharing[e.Login()], e)
		}
	}
	for login, entries := range sharing {
		r.beside.Go(func() {
			r.probeEntry(ctx, entries[0], true)
			if r.site != nil {
				// The entries take turns, since a database may refuse just one of them.
				login.Retry(ctx, func(try int) { r.probeEntry(ctx, entries[try%len(entries)], false) })
			}
		})
	}
}

// probeEntry tries the login of an entry's publisher. It logs the first result, and a success.
func (r *shopFleet) probeEntry(ctx context.Context, e *shopfile.Served, first bool) {
	prober, ok := relay.As[relay.Prober](e.Publisher)
	if !ok {
		e.Login().Confirm()
		return
	}
	call, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	found, failure := prober.Probe(call)
	switch {
	case ctx.Err() != nil:
		return
	case passthrough.LoggedIn(failure):
		e.Login().Confirm()
	case !first:
		return
	}
	if o, err := outbox.New(e.DB, e.Dialect, outbox.Config{}); err == nil {
		relay.NewLog(o, relay.LogConfig{Logger: r.logger.With("broker_of", e.Name)}).Observe(relay.Probed{Broker: found, Err: failure}) //nolint:contextcheck // observers take no context
	}
}
