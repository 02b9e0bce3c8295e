package ui

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// A Member is one outbox of a [Shop].
type Member struct {
	// Name identifies the outbox. It must be unique and not empty.
	Name string
	// Engine names the engine. Default: the name of Outbox's dialect.
	Engine string
	// Outbox is the outbox. The page takes its number of lanes from the database.
	Outbox *outbox.Outbox
	// Flags choose the outbox in the commands that the page suggests; see Config.Flags. Default: --outbox with
	// Name, for a shell whose OUTBOX_CONFIG names a shop file with that outbox.
	Flags string
	// Err says why Outbox is nil. A member with an error also stands for all names that begin with its own and a slash.
	Err error
}

// Shop is the operator's web page for many outboxes. It reads the databases only while someone
// views the page, so idle databases may sleep. It is safe for concurrent use.
type Shop struct {
	site
	list    func(context.Context) []Member
	handler http.Handler

	mu     sync.Mutex
	known  map[string]*member
	rounds map[*sql.DB]*round
}

var _ http.Handler = (*Shop)(nil)

// NewShop returns the page of the outboxes that list returns. It checks cfg and does no I/O.
// Every request calls list, which should not wait for a database. Credentials grant access
// to all outboxes.
func NewShop(list func(context.Context) []Member, cfg Config) (*Shop, error) {
	if list == nil {
		return nil, errors.New("new ui: list is nil: pass a function that returns the outboxes")
	}
	site, err := newSite(cfg)
	if err != nil {
		return nil, fmt.Errorf("new ui: %w", err)
	}
	site.shop = site.path
	s := &Shop{site: site, list: list}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+s.path+"{$}", s.overview)
	mux.HandleFunc("GET "+s.path+"find", s.find)
	s.handler = s.routes(mux, "outboxes/{name}/", s.pageOf)
	return s, nil
}

// Acts reports whether the page allows actions, which requires a token or a password.
func (s *Shop) Acts() bool { return s.auth.on() }

// ServeHTTP answers requests for the page's path and below it.
func (s *Shop) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// member is a Member and what the shop keeps about it.
type member struct {
	Member
	Root string // the path of its page
	page atomic.Pointer[Page]
	last atomic.Pointer[reading]
}

// members returns the current outboxes. If a name now refers to other tables, its state is discarded,
// so that a pending action cannot be confirmed on tables that were not counted.
func (s *Shop) members(ctx context.Context) []*member {
	list := s.list(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	all, known := make([]*member, len(list)), make(map[string]*member, len(list))
	for i, given := range list {
		if given.Outbox == nil {
			given.Err = cmp.Or(given.Err, errNotOpen)
		} else {
			given.Engine, given.Err = cmp.Or(given.Engine, given.Outbox.Dialect().Name()), nil
		}
		m := s.known[given.Name]
		if m == nil || !sameTables(m.Outbox, given.Outbox) || m.Flags != given.Flags {
			m = &member{Member: given, Root: s.path + "outboxes/" + url.PathEscape(segment.Replace(given.Name)) + "/"}
		}
		all[i], known[m.Name] = m, m
	}
	s.known = known
	return all
}

// segment turns a name into one path segment. Some proxies refuse or decode an escaped slash.
var segment = strings.NewReplacer("/", ":", ":", "~:", "~", "~~")

var errNotOpen = errors.New("the outbox is not open")

func sameTables(a, b *outbox.Outbox) bool {
	return a != nil && b != nil && a.DB() == b.DB() && a.Tables() == b.Tables()
}

// pageOf returns the page of the outbox that r names.
func (s *Shop) pageOf(r *http.Request) (*Page, error) {
	name, members := r.PathValue("name"), s.members(r.Context())
	for _, m := range members {
		if segment.Replace(m.Name) == name {
			page, err := statusreport.Within(r.Context(), patience, func(ctx context.Context) (*Page, error) { return s.open(ctx, m) })
			return page, m.place().AddressError(err)
		}
	}
	for _, m := range members { // one member stands for all tenants of a database that cannot list them
		if m.Err != nil && !errors.Is(m.Err, outbox.ErrNotReady) && strings.HasPrefix(name, segment.Replace(m.Name+"/")) {
			return nil, failure{http.StatusServiceUnavailable, "The database does not answer", m.Err.Error()}
		}
	}
	return nil, failure{http.StatusNotFound, "There is no such outbox", "It may have been renamed or removed."}
}

// open returns the page of m, and creates it once the number of lanes is known.
func (s *Shop) open(ctx context.Context, m *member) (*Page, error) {
	if p := m.page.Load(); p != nil || m.Err != nil {
		return p, m.Err
	}
	box := m.Outbox
	found, err := box.Inspect(ctx)
	switch t := box.Tables(); {
	case err != nil:
	case found.Version == 0:
		err = cmp.Or(box.Check(ctx), outbox.ErrNotReady)
	case found.Lanes > 0 && found.Lanes != t.Lanes:
		box, err = outbox.New(box.DB(), box.Dialect(), outbox.Config{Schema: t.Schema, Prefix: t.Prefix, Lanes: found.Lanes, Logger: s.log})
	}
	if err != nil {
		return nil, err
	}
	p := s.page(box)
	p.given, p.place = m.Outbox, m.place()
	p.path, p.name, p.log = m.Root, m.Name, s.log.With("outbox", m.Name)
	m.page.CompareAndSwap(nil, p)
	return m.page.Load(), nil
}

// askAll calls read with the page of each member, and passes each result to got with the member's index.
func askAll[T any](ctx context.Context, s *Shop, members []*member, timeout time.Duration, read func(*Page, context.Context) (T, error), got func(int, T, error)) {
	pools := make([]*sql.DB, len(members))
	for i, m := range members {
		if m.Err == nil {
			pools[i] = m.Outbox.DB()
		}
	}
	statusreport.Each(pools, func(i int, server *statusreport.Server) {
		var answer T
		err := members[i].Err
		if err == nil {
			answer, err = statusreport.Ask(ctx, server, timeout, func(ctx context.Context) (none T, _ error) {
				p, err := s.open(ctx, members[i])
				if err != nil {
					return none, err
				}
				return read(p, ctx)
			})
		}
		got(i, answer, err)
	})
}
