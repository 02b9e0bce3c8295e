// Package shop serves many outboxes in one process: several services, several engines, or a
// multi-tenant database with a schema for each tenant.
//
// Each outbox has an ordinary relay, which runs only while there is work. One session for
// each server watches the idle outboxes. Busy ones take turns on the server's connections.
// An outbox that is locked, broken or unreachable is set aside and tried again. If several
// entries lead to one outbox, only one serves it. See docs/deliver/shop.md and docs/reference/shop.md.
//
// The more outboxes a server has, the longer the intervals between periodic tasks. Among 1,000, a busy
// outbox is checked and purged every five minutes, and counted every minute. An idle one is checked and
// purged every three hours, and counted every 35 minutes, or sooner if it has dead messages.
package shop

// Where to change what:
//
//   - expand.go decides which entry gets a tenant, and claim.go which member serves an outbox with several DSNs.
//   - server.go serves the outboxes of one pool, and gate.go shares its connections among them.
//   - member.go serves one outbox. sweep.go finds those that have work.
//   - entry.go has an entry's settings, and tenant.go puts a schema's name into them.
//   - upkeep.go checks, counts and purges. roster.go sends heartbeats, and sleep.go lets a database sleep.
//   - reach.go deals with a lost node, and readonly.go with a server that only reads.

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/configerr"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// Config configures a [Shop]. The zero value works.
type Config struct {
	// Connections is the maximum number of connections in use for each pool. If the pool's own limit
	// is lower, that applies. Default: 10.
	Connections int
	// Active is how many outboxes of one pattern deliver at a time, which bounds memory.
	// If more have work, they take turns. Default: 64.
	Active int
	// FindEvery is the time between searches for the schemas of a pattern. Default: 5s.
	FindEvery time.Duration
	// Stats makes the shop count messages for [Status]. Default: false.
	Stats bool
	// Logger receives the lines of the shop and of its relays. Default: [slog.Default].
	Logger *slog.Logger
	// LogKeys adds the keys of failed messages to the log. Default: only their hashes.
	LogKeys bool
	// File names the shop file, for the commands that the log suggests. Default: they name schema and prefix.
	File string
}

// Shop serves the outboxes of its entries. It is safe for concurrent use.
type Shop struct {
	cfg     Config
	running sync.WaitGroup
	names   sync.Map // the newest *Member of each name
	homes   sync.Map // the *Member that serves each home
	claims  claims

	mu      sync.Mutex
	ctx     context.Context //nolint:containedctx // of Run, for servers that are added later
	entries []*Entry
	servers map[*sql.DB]*server
}

// New returns a shop. It checks cfg and the entries, and does no I/O.
func New(cfg Config, entries ...*Entry) (*Shop, error) {
	err := errors.Join(
		configerr.NotNegative("Config.Connections", cfg.Connections),
		configerr.NotNegative("Config.Active", cfg.Active),
		configerr.NotNegative("Config.FindEvery", cfg.FindEvery),
	)
	if err != nil {
		return nil, fmt.Errorf("new shop: %w: %w", outbox.ErrInvalid, err)
	}
	cfg.Connections, cfg.Active = cmp.Or(cfg.Connections, 10), cmp.Or(cfg.Active, 64)
	cfg.FindEvery, cfg.Logger = cmp.Or(cfg.FindEvery, 5*time.Second), cmp.Or(cfg.Logger, slog.Default())
	s := &Shop{cfg: cfg, servers: make(map[*sql.DB]*server)}
	s.claims.seen, s.claims.holders = make(map[string]sighting), make(map[string]*Member)
	if err := s.Update(entries...); err != nil {
		return nil, err
	}
	return s, nil
}

// EntryError is a mistake in an entry. It matches [outbox.ErrInvalid].
type EntryError struct {
	Index int // the entry's index in the list
	Name  string
	Err   error
}

func (e *EntryError) Error() string { return e.Name + ": " + e.Err.Error() }

func (e *EntryError) Unwrap() error { return e.Err }

// Update replaces the entries. If the shop already has the same *Entry, its outboxes keep running; never modify an
// entry after passing it. Update returns when the outboxes of removed entries have stopped, so the caller can close
// their pools and publishers. If an entry is wrong, Update changes nothing and returns an [*EntryError].
func (s *Shop) Update(entries ...*Entry) error {
	for i, e := range entries {
		err := e.Check()
		for _, other := range entries[:i] {
			if other.Name == e.Name || other.Schema == e.Schema && other.sharesNames(e) {
				err = fmt.Errorf("%w: %s has the same name or the same tables: remove one", outbox.ErrInvalid, other.Name)
			}
		}
		if err != nil {
			return &EntryError{i, e.Name, err}
		}
	}
	s.claims.mu.Lock()
	s.mu.Lock()
	added := slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool { return slices.Contains(s.entries, e) })
	s.entries = slices.Clone(entries)
	s.claims.update(s.entries)
	leaving := s.apply()
	s.mu.Unlock()
	s.claims.mu.Unlock()
	for _, done := range leaving {
		<-done
	}
	for _, srv := range s.all() {
		srv.recheck(added)
	}
	return nil
}

// apply hands the entries to their servers, and returns the done channels of the servers and members that it stopped.
func (s *Shop) apply() (leaving []chan struct{}) {
	if s.ctx == nil || s.ctx.Err() != nil {
		return nil
	}
	byPool := make(map[*sql.DB][]*Entry)
	for _, e := range s.entries {
		byPool[e.DB] = append(byPool[e.DB], e)
	}
	for db, srv := range s.servers {
		if byPool[db] == nil {
			srv.stop()
			delete(s.servers, db)
			leaving = append(leaving, srv.done)
		}
	}
	for db, entries := range byPool {
		if srv := s.servers[db]; srv != nil {
			leaving = append(leaving, srv.update(entries)...)
			continue
		}
		s.servers[db] = newServer(s.ctx, s, entries)
		s.running.Go(s.servers[db].run)
	}
	return leaving
}

// Run serves the outboxes until ctx ends, and then stops their relays gracefully. Trouble with
// an outbox shows in the log and in [Shop.Status]. Run fails only if it was called before.
func (s *Shop) Run(ctx context.Context) error {
	s.mu.Lock()
	if s.ctx != nil {
		s.mu.Unlock()
		return fmt.Errorf("shop: %w: Run was called before: make another shop", outbox.ErrInvalid)
	}
	s.ctx = ctx
	s.apply()
	s.mu.Unlock()
	<-ctx.Done()
	s.all() // waits for an Update that is starting a server
	s.running.Wait()
	return nil
}

func (s *Shop) all() []*server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.servers))
}

// Wake makes the shop look for messages at once, and ends a sleep. The name is that of an
// outbox or an entry, or "" for all. Wake reports whether an entry covers the name. It does
// no I/O, so it suits [outbox.Outbox.OnWake].
func (s *Shop) Wake(name string) (known bool) {
	for _, srv := range s.all() {
		covered := srv.wake(name)
		known = known || covered
	}
	return known
}

// ErrStarting is the error of an outbox that the shop has not checked yet.
var ErrStarting = errors.New("not checked yet")

// ErrNoMatch is the error of a pattern that has no outbox. The shop keeps searching.
var ErrNoMatch = errors.New("the pattern matches no outbox: check schema and prefix, or create one with outbox migrate --dsn DSN --schema NAME --prefix PREFIX")

// Status is what the shop knows about an outbox.
type Status struct {
	Name, Engine string
	// Err says why the outbox is not served, or is nil.
	Err error
	// Asleep reports whether the shop lets the database sleep.
	Asleep bool
	// Stats holds the last counts, each up to 100,000. It is nil without Config.Stats, and
	// while the outbox cannot be counted.
	Stats *outbox.Stats
	// Waits holds the ages of the oldest undelivered messages when Stats was counted; see [outbox.Outbox.Waits].
	Waits []outbox.Wait
	// Controls and Obedience are from the same time; see [outbox.Outbox.Controls].
	Controls  []outbox.Control
	Obedience outbox.Obedience
	// Explained lists the topics whose retries in Waits show no fault, because they wait only for a pause, a pace or their tenant's turn.
	Explained []string
	// Subscribers is from the same time; see [outbox.Outbox.Subscribers]. It is nil if they cannot be read, or if Stats is nil.
	Subscribers *outbox.Subscribers
}

// Status lists the outboxes by name, without I/O. If the shop finds no outbox for a pattern, the
// list has an item for the pattern's entry instead.
func (s *Shop) Status() (list []Status) {
	for _, srv := range s.all() {
		list = append(list, srv.status()...)
	}
	slices.SortFunc(list, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// AwaitEmpty waits until a running shop has emptied each outbox that it can serve, as relay.Config.UntilEmpty
// defines it, and has purged their done messages. It returns the errors of the outboxes that cannot be served, or the error of ctx.
func (s *Shop) AwaitEmpty(ctx context.Context) error {
	emptied, began := make(map[string]bool), time.Now()
	for backoff.Sleep(ctx, 50*time.Millisecond) {
		var errs []error
		done := len(s.all()) > 0
		for _, status := range s.Status() {
			switch m := s.member(status.Name); {
			case emptied[status.Name]:
			case errors.Is(status.Err, ErrStarting), errors.Is(status.Err, errLocked):
				done = false
			case status.Err != nil:
				errs = append(errs, fmt.Errorf("%s: %w", status.Name, status.Err))
			case done:
				done = m == nil || m.empty(ctx)
				emptied[status.Name] = done
			}
		}
		if done {
			s.awaitPurges(ctx, emptied, control.LastPurgeTime(time.Since(began)))
			return errors.Join(errs...)
		}
	}
	return ctx.Err()
}

// awaitPurges starts a purge of each named outbox, and waits for them up to limit.
func (s *Shop) awaitPurges(ctx context.Context, names map[string]bool, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var members []*Member
	for name := range names { // in any order, so that the limit does not always hit the same ones
		if m := s.member(name); m != nil {
			members = append(members, m)
			m.with(func() {
				if m.mayDeliver() {
					m.start(&m.purging, m.purge)
				}
			})
		}
	}
	for len(members) > 0 && backoff.Sleep(ctx, 10*time.Millisecond) {
		members = slices.DeleteFunc(members, func(m *Member) (ended bool) {
			m.with(func() { ended = !m.purging.running })
			return ended
		})
	}
}

func (s *Shop) member(name string) *Member {
	found, _ := s.names.Load(name)
	m, _ := found.(*Member)
	return m
}

// A bell signals a goroutine without blocking. Pending signals merge into one.
type bell chan struct{}

func (b bell) ring() {
	select {
	case b <- struct{}{}:
	default:
	}
}

// wait returns when the bell rings, d has passed or ctx ends.
func (b bell) wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	case <-b:
	}
}
