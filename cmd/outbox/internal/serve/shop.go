package serve

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/shop"
)

// shopFleet is the fleet of a relay with --config or --sleep.
type shopFleet struct {
	*host
	file       *shopfile.Loader
	refused    atomic.Bool // the file has a mistake, so its previous version is in use
	shop       *shop.Shop
	views      sync.Map // maps each outbox's name to its *memberView
	intakes    sync.Map // maps the name of each entry with a source to its *intake
	beside     sync.WaitGroup
	stopProbes context.CancelFunc
	closePage  func()
	only       *database.Opened // without a shop file: the outbox, for the check at the start and for the page
}

func (r *shopFleet) open() (err error) {
	r.file = &shopfile.Loader{P: r.p, Flags: r.Flags, Stop: r.stop, Observer: &r.tally, Log: r.logger, Attach: r.attach}
	if err := r.checkFlags(); err != nil {
		return err
	}
	r.file.Served, err = r.file.Load()
	if err != nil {
		return err
	}
	if r.Relay.UntilEmpty && len(shopfile.EntriesOf(r.file.Served)) == 0 {
		return cli.Usagef("until-empty is for relays, and no entry has a publisher: leave it out")
	}
	cfg := shop.Config{Connections: r.Connections, Stats: r.HTTP != "", Logger: r.logger, LogKeys: r.LogKeys, File: r.ShopFile}
	r.shop, err = shop.New(cfg, shopfile.EntriesOf(r.file.Served)...)
	return err
}

func (r *shopFleet) close() {
	if r.closePage != nil {
		r.closePage()
	}
	if r.only != nil {
		r.only.Close()
	}
	r.file.CloseUnused(nil)
}

func (r *shopFleet) wake(name string) bool {
	found := r.shop.Wake(name)
	return found || name == ""
}

func (r *shopFleet) run(ctx context.Context) error {
	began := time.Now()
	r.probe(ctx)
	if r.site != nil {
		r.beside.Go(func() { r.watch(ctx) })
	}
	var unserved error
	if r.Relay.UntilEmpty {
		r.beside.Go(func() {
			err := r.shop.AwaitEmpty(ctx)
			r.emptied = err == nil
			if err != nil && ctx.Err() == nil {
				unserved = fmt.Errorf("some outboxes were not served:\n%w", err)
			}
			r.stop(nil)
		})
		if slices.ContainsFunc(r.file.Served, func(e *shopfile.Served) bool { return e.Source != nil }) {
			r.logger.WarnContext(ctx, "receivers do not run with --until-empty")
		}
	} else {
		r.receiveFor(ctx, r.file.Served)
		if secret.Rereadable(r.ShopFile) {
			r.beside.Go(func() { r.follow(ctx) })
		}
	}
	_ = r.shop.Run(ctx) // the first run cannot fail
	r.beside.Wait()
	return cmp.Or(r.stopped(ctx, began, r.flags()), unserved)
}

// flags returns the flags that choose the relay's outboxes in a suggested command.
func (r *shopFleet) flags() string {
	if r.ShopFile == "" {
		return r.only.Flags()
	}
	return shell.Shop(r.ShopFile)
}

// connect checks the database of a relay without a shop file, as any relay does at its start.
func (r *shopFleet) connect(ctx context.Context) error {
	if r.only == nil {
		return nil
	}
	defer r.only.DB().SetMaxIdleConns(0) // so that the database can sleep
	return r.only.Connect(ctx, r.Target)
}

// checkFlags refuses flags that belong in the file. Without a file, it checks those of the database.
func (r *shopFleet) checkFlags() (err error) {
	if r.ShopFile == "" {
		r.only, err = r.Target.Prepare(r.p)
		return err
	}
	if r.Wait && r.Relay.UntilEmpty {
		return cli.Usagef("with a shop file, --until-empty reports the databases that are away: leave out --wait-for-database")
	}
	r.Given.Visit(func(f *flag.Flag) {
		if !slices.Contains(relayflags.OfProcess, f.Name) {
			err = cli.Usagef("--%s does not go with a shop file: set %[1]s there, under defaults or an outbox", f.Name)
		}
	})
	return err
}

// reloadEvery is the time between reads of the shop file.
const reloadEvery = time.Second

// follow applies changes to the file and its secrets, until ctx ends.
func (r *shopFleet) follow(ctx context.Context) {
	var last, loaded, refused string
	for backoff.Sleep(ctx, reloadEvery) {
		// A half-written file may look valid, so wait until two reads return the same text.
		before := last
		last = r.file.Fingerprint()
		if last != before || last == loaded && refused == "" {
			continue
		}
		list, err := r.file.Load() //nolint:contextcheck // it reads only files
		if err == nil {
			err = r.shop.Update(shopfile.EntriesOf(list)...)
		}
		r.refused.Store(err != nil)
		loaded = last
		switch {
		case err != nil && err.Error() != refused:
			refused = err.Error()
			r.logger.Error("shop file is refused, the previous one stays", "error", err)
		case err == nil && (refused != "" || !slices.Equal(list, r.file.Served)):
			r.file.Served, refused = list, ""
			r.probe(ctx)
			r.receiveFor(ctx, list)
			r.logger.Info("shop file is reloaded", "entries", len(list))
		}
		r.file.CloseUnused(r.file.Served)
	}
}

// readLog wakes m from the write-ahead log until ctx ends.
func (r *shopFleet) readLog(ctx context.Context, m *shop.Member, t database.Target, server database.Server, gauges *tailGauges) {
	log, p := r.logger.With("outbox", m.Name()), *r.p
	if p.Getenv("OUTBOX_TAIL_DSN") != "" {
		log.Warn("OUTBOX_TAIL_DSN is ignored with a shop file, the tail uses the entry's DSN")
	}
	p.Getenv = func(string) string { return "" } // OUTBOX_TAIL_DSN names one server
	for ctx.Err() == nil {
		var stop func()
		o, err := t.Bind(ctx, server.DB, server.Engine)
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
