package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/secret"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// shopRun is the fleet of a relay with --config or --sleep.
type shopRun struct {
	*host
	file      *loader
	refused   atomic.Bool // the file has a mistake, so an earlier one is in use
	shop      *shop.Shop
	views     sync.Map // a *memberView by name
	beside    sync.WaitGroup
	closePage func()
}

func (r *shopRun) open(ctx context.Context) (err error) {
	r.file = &loader{p: r.p, flags: r.relayRun, stop: r.stop, observer: &r.tally, attach: r.attach}
	if err := r.checkFlags(ctx); err != nil {
		return err
	}
	if r.file.served, err = r.file.load(); err != nil { //nolint:contextcheck // it reads only files
		return err
	}
	cfg := shop.Config{Connections: r.connections, Stats: r.http != "", Logger: r.logger, LogKeys: r.logKeys}
	r.shop, err = shop.New(cfg, entriesOf(r.file.served)...)
	return err
}

func (r *shopRun) close() {
	if r.closePage != nil {
		r.closePage()
	}
	r.file.closeUnused(nil)
}

func (r *shopRun) wake(name string) bool { return r.shop.Wake(name) || name == "" }

func (r *shopRun) run(ctx context.Context) error {
	began := time.Now()
	r.probe(ctx)
	var unserved error
	if r.cfg.UntilEmpty {
		r.beside.Go(func() {
			if err := r.shop.AwaitEmpty(ctx); err != nil && ctx.Err() == nil {
				unserved = fmt.Errorf("some outboxes were not served:\n%w", err)
			}
			r.stop(nil)
		})
	} else if secret.Rereadable(r.config) {
		r.beside.Go(func() { r.follow(ctx) })
	}
	_ = r.shop.Run(ctx) // the first run cannot fail
	r.beside.Wait()
	return cmp.Or(r.stopped(ctx, began), unserved)
}

// checkFlags refuses flags that belong in the file. Without a file, it checks the database as
// any relay does at its start.
func (r *shopRun) checkFlags(ctx context.Context) (err error) {
	if r.config == "" {
		o, err := r.target.open(ctx, r.p)
		if err == nil {
			o.close()
		}
		return err
	}
	r.given.Visit(func(f *flag.Flag) {
		if !slices.Contains(processFlags, f.Name) {
			err = usagef("--%s does not go with a shop file: set %[1]s there, under defaults or an outbox", f.Name)
		}
	})
	return err
}

// reloadEvery is the time between reads of the shop file.
const reloadEvery = time.Second

// follow applies changes to the file and its secrets, until ctx ends.
func (r *shopRun) follow(ctx context.Context) {
	var last, loaded, refused string
	for backoff.Sleep(ctx, reloadEvery) {
		// A half-written file may be valid too, so wait until it stays the same.
		before := last
		if last = r.file.fingerprint(); last != before || last == loaded && refused == "" {
			continue
		}
		list, err := r.file.load() //nolint:contextcheck // it reads only files
		if err == nil {
			err = r.shop.Update(entriesOf(list)...)
		}
		r.refused.Store(err != nil)
		switch loaded = last; {
		case err != nil && err.Error() != refused:
			refused = err.Error()
			r.logger.Error("shop file is refused, the previous one stays", "error", err)
		case err == nil && (refused != "" || !slices.Equal(list, r.file.served)):
			r.file.served, refused = list, ""
			r.logger.Info("shop file is reloaded", "entries", len(list))
			r.probe(ctx)
		}
		r.file.closeUnused(r.file.served)
	}
}

// probe logs what each new publisher finds at its broker.
func (r *shopRun) probe(ctx context.Context) {
	for _, e := range r.file.served {
		prober := e.unprobed()
		if prober == nil {
			continue
		}
		r.beside.Go(func() {
			call, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			found, failure := prober.Probe(call)
			if o, err := outbox.New(e.DB, e.Dialect, outbox.Config{}); err == nil && ctx.Err() == nil {
				relay.NewLog(o, relay.LogConfig{Logger: r.logger.With("broker_of", e.Name)}).Observe(relay.Probed{Broker: found, Err: failure}) //nolint:contextcheck // observers take no context
			}
		})
	}
}

// readLog wakes m from the write-ahead log until ctx ends.
func (r *shopRun) readLog(ctx context.Context, m *shop.Member, t target, server shopServer, gauges *tailGauges) {
	log, p := r.logger.With("outbox", m.Name()), *r.p
	if p.getenv("OUTBOX_TAIL_DSN") != "" {
		log.Warn("OUTBOX_TAIL_DSN is ignored with a shop file, the tail uses the entry's DSN")
	}
	p.getenv = func(string) string { return "" } // OUTBOX_TAIL_DSN names one server
	for ctx.Err() == nil {
		var stop func()
		o, err := t.bind(ctx, server.db, server.engine)
		if err == nil {
			stop, err = tailFrom(ctx, &p, o, m.Wake, log, gauges.observe)
		}
		if err == nil {
			<-ctx.Done()
			stop()
			return
		}
		log.Warn("log is not read, polling goes on", "error", err)
		backoff.Sleep(ctx, time.Minute)
	}
}
