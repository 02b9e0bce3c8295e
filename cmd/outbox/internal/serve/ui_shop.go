package serve

import (
	"cmp"
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/ui"
)

// shopPage returns the page of the outboxes in a shop file that match names, or of all. The page
// follows changes to the file, and queries the databases only while someone views it.
func shopPage(ctx context.Context, p *cli.Process, path string, cfg ui.Config, names ...string) (page *ui.Shop, closePools func(), err error) {
	l := &pageList{
		scope: scope.Scope{Config: path, Names: names, Timeout: scope.DefaultTimeout}, p: p,
		pools: make(shopfile.Pools), lists: make(map[string][]ui.Member), log: cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)),
	}
	l.entries, err = l.scope.Entries(p, l.pools)
	if err == nil {
		err = l.scope.Check(l.entries, scope.Job{})
	}
	if err == nil {
		page, err = ui.NewShop(func(context.Context) []ui.Member { return l.members(ctx) }, cfg)
	}
	if err != nil {
		l.close()
		return nil, nil, cli.Usage(err)
	}
	return page, l.close, nil
}

const (
	// relistAfter is how long the page keeps its list of outboxes.
	relistAfter = 10 * time.Second
	// relistWait is how long requests wait for a new list.
	relistWait = time.Second
)

// pageList keeps the list of outboxes for the page.
type pageList struct {
	scope scope.Scope
	p     *cli.Process
	log   *slog.Logger

	boxes sync.Map // the latest outbox by name, cached because creating one renders all its SQL

	mu      sync.Mutex
	pools   shopfile.Pools
	entries []scope.Member
	lists   map[string][]ui.Member // by entry
	began   time.Time              // when the latest refresh began
	done    chan struct{}          // closed when the latest refresh has ended
}

func (l *pageList) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pools.Close()
}

// members returns the outboxes. If a pattern's server is slow, it returns that pattern's previous outboxes.
func (l *pageList) members(ctx context.Context) (all []ui.Member) {
	l.mu.Lock()
	if time.Since(l.began) > relistAfter {
		l.refresh(ctx)
	}
	done, wait := l.done, relistWait-time.Since(l.began)
	l.mu.Unlock()
	select {
	case <-done:
	case <-time.After(wait):
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		list, ok := l.lists[e.Name]
		if !ok {
			list = []ui.Member{{Name: e.Name, Engine: e.Server.Engine.Name, Err: statusreport.ErrPending}}
		}
		all = append(all, list...)
	}
	return all
}

// refresh rereads the file and expands it in the background. The caller holds l.mu.
func (l *pageList) refresh(ctx context.Context) {
	entries, err := l.scope.Entries(l.p, l.pools)
	if err != nil {
		l.log.WarnContext(ctx, "ui: the shop file is wrong, so the page keeps its outboxes", "error", err)
		entries = l.entries
	}
	for _, db := range l.pools {
		db.SetConnMaxIdleTime(relistAfter) // an open connection may keep a database awake
	}
	done := make(chan struct{})
	l.entries, l.began, l.done = entries, time.Now(), done
	go func() {
		defer close(done)
		l.scope.Expand(ctx, entries, func(i int, members []scope.Member) {
			list := make([]ui.Member, len(members))
			for j, m := range members {
				list[j] = l.forPage(m)
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			l.lists[entries[i].Name] = list
		})
	}()
}

func (l *pageList) forPage(m scope.Member) ui.Member {
	one := ui.Member{Name: m.Name, Engine: m.Server.Engine.Name, Err: cmp.Or(m.Err, m.Server.Exists())}
	// Operators have OUTBOX_CONFIG too, perhaps with another path. A relative one works only in this folder.
	if l.scope.Config != l.p.Getenv("OUTBOX_CONFIG") || !filepath.IsAbs(l.scope.Config) || m.Server.Engine.DependsOnFolder(m.Server.DSN) {
		one.Flags = m.Server.Engine.PageFlags(l.scope.Place(m))
	}
	if one.Err != nil {
		return one
	}
	cfg := outbox.Config{Schema: m.Tables.Schema, Prefix: cmp.Or(m.Tables.Prefix, outbox.DefaultPrefix), Logger: slog.New(slog.DiscardHandler)}
	kept, _ := l.boxes.Load(m.Name)
	if box, ok := kept.(*outbox.Outbox); ok && box.DB() == m.Server.DB && box.Tables().Schema == cfg.Schema && box.Tables().Prefix == cfg.Prefix {
		one.Outbox = box
		return one
	}
	one.Outbox, one.Err = outbox.New(m.Server.DB, m.Server.Engine.Dialect(), cfg)
	if one.Err == nil {
		l.boxes.Store(m.Name, one.Outbox)
	}
	return one
}
