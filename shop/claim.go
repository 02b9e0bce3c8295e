package shop

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// claims ensures that one member serves an outbox, however many DSNs lead to it. Checks report
// each outbox's identity, and the [winner] among the entries with that identity serves it.
type claims struct {
	mu      sync.Mutex // take it before the locks of the shop and its servers
	entries []*Entry
	// seen holds the last sighting for each outbox name. A sighting is kept when the entry's pool
	// changes, so that a wrong password does not hand the outbox to another entry.
	seen    map[string]sighting
	holders map[string]*Member // the member that serves each identity
}

// A sighting is what checks have found out about the outbox with a given name.
type sighting struct {
	identity string // "" if the outbox has no id
	former   string // the previous identity
	schema   string // the schema's name as the server resolves it; "" if the tables are missing
	// since is when the identity was first seen. checked is the start of the last check that saw it.
	since, checked time.Time
	// tried is when the last check began, even if it failed.
	tried time.Time
}

// lagsBehind reports whether s has had no check yet, or still shows the identity that other had before.
func (s sighting) lagsBehind(other sighting) bool {
	return s.tried.IsZero() || s.identity == other.former && other.former != ""
}

// rivalWait is how long a member waits for the check of another entry that might lead to the same
// outbox. It bounds the delay if that entry's server does not answer.
const rivalWait = 5 * time.Second

// update replaces the entries. The caller holds mu.
func (c *claims) update(entries []*Entry) {
	next := make(map[string]*Entry)
	for _, e := range entries {
		next[e.Name] = e
	}
	for _, e := range c.entries {
		if n := next[e.Name]; n == nil || n.Schema != e.Schema || n.prefix() != e.prefix() {
			delete(c.seen, e.Name)
		}
	}
	c.entries = entries
}

// leave forgets a member that has stopped.
func (c *claims) leave(m *Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.release(m)
	if m.source.isPattern() {
		delete(c.seen, m.name)
	}
}

func (c *claims) release(m *Member) {
	maps.DeleteFunc(c.holders, func(_ string, holder *Member) bool { return holder == m })
}

// report records the result of m's check. found is nil if the database did not answer.
func (c *claims) report(m *Member, began time.Time, found *dialect.Inspection, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.ctx.Err() != nil { // the member has stopped, and its entry may be gone
		return
	}
	s := c.seen[m.name]
	s.tried = began
	if found != nil {
		if s.since.IsZero() || s.identity != found.Identity {
			c.release(m)
			s.former = s.identity
			s.identity = found.Identity
			s.since = time.Now()
		}
		s.checked = began
		s.schema = ""
		if found.Version > 0 {
			s.schema = found.Schema
		}
	}
	c.seen[m.name] = s
	if found != nil {
		err = cmp.Or(c.claim(m, s, err == nil), err)
	}
	if err == nil && s.identity == "" {
		c.warn(m, s)
	}
	m.setErr(err)
}

// warn logs a warning, once, if a narrower entry may lead to m's outbox and the outbox has no id to compare.
func (c *claims) warn(m *Member, mine sighting) {
	for _, e := range c.entries {
		name := m.nameUnder(e)
		mayBeSame := c.seen[name].schema == mine.schema && m.mayMeet(e)
		if !m.warned && mayBeSame && e.narrower(m.source.Entry) {
			m.warned = true
			m.log.Warn(m.place().Address("another entry may serve the same outbox: run `outbox migrate`, so that the relay can tell"), "other", name)
		}
	}
}

// claim returns nil if m may serve its outbox, and [ErrStarting] if that is not decided yet.
func (c *claims) claim(m *Member, mine sighting, ready bool) error {
	var rivals []*Entry
	var doubt error
	own, earlier := m.source.Entry, true
	for _, e := range c.entries {
		theirs := c.seen[m.nameUnder(e)]
		switch {
		case e == own:
			rivals = append(rivals, e)
			earlier = false
		case theirs.identity == mine.identity && mine.identity != "":
			rivals = append(rivals, e)
		case doubt != nil || !ready || !m.mayMeet(e):
		case e.narrower(own):
			doubt = m.doubt(e, mine, theirs)
		case earlier && !own.narrower(e) && theirs.lagsBehind(mine):
			doubt = m.doubt(e, mine, theirs)
		}
	}
	if first := winner(rivals); first != own {
		return servedAs(m.nameUnder(first))
	}
	if mine.identity == "" {
		return doubt
	}
	// The previous holder may use the same owner name, so wait until it has released its lanes.
	if holder := c.holders[mine.identity]; holder != nil && holder != m {
		if holder.ctx.Err() != nil {
			return ErrStarting
		}
		holder.setErr(servedAs(m.name))
		var delivering bool
		holder.with(func() { delivering = holder.delivering })
		if delivering {
			return ErrStarting
		}
	}
	c.holders[mine.identity] = m
	return doubt
}

// nameUnder returns the name that e would give m's outbox.
func (m *Member) nameUnder(e *Entry) string {
	if e.isPattern() {
		return e.Name + "/" + m.schema
	}
	return e.Name
}

// mayMeet reports whether e could lead to m's outbox, judging by its engine, prefix and schema.
func (m *Member) mayMeet(e *Entry) bool {
	schemaFits := e.Schema == "" || m.schema == "" || e.matches(m.schema)
	return e.Dialect.Name() == m.source.Dialect.Name() && e.prefix() == m.source.prefix() && schemaFits
}

// doubt returns an error if m must wait for a check of e, which would win if both lead to one outbox.
// Waiting is safer than publishing to the wrong broker. The wait ends if e's schema has another name, or
// if a check of e finds a different outbox. That check must have begun after m's outbox appeared. It
// must also find tables, since a user without grants sees none.
func (m *Member) doubt(e *Entry, mine, theirs sighting) error {
	if theirs.schema != "" && (theirs.checked.After(mine.since) || theirs.schema != mine.schema) {
		return nil
	}
	shop, name := m.server.shop, m.nameUnder(e)
	err := shop.inquire(e, name, mine.since, theirs.tried)
	pending := errors.Is(err, ErrStarting)
	narrower := e.narrower(m.source.Entry)
	likely := theirs.schema != "" || narrower && e.Schema != ""
	_, served := m.bound()
	worthWaiting := !served && pending && time.Since(mine.since) <= rivalWait
	switch {
	case err == nil, !likely && !worthWaiting:
		return nil
	case !pending:
		return fmt.Errorf("it may be the outbox %s, which cannot be checked: repair that entry, or remove it", name)
	case likely, narrower:
		shop.Wake(name) // a sleeping server neither searches nor checks
	}
	return ErrStarting
}

// servedAs returns the error of a member whose outbox is served under another name.
func servedAs(name string) error {
	return fmt.Errorf("%w: it is the same outbox as %s, which goes first: give both entries the same DSN and name the schema, or remove one; "+
		"if one is a copy, run outbox migrate --new-identity on the copy", outbox.ErrNotReady, name)
}

// inquire returns the reason why e's outbox with this name has not been seen since the given time. If no check has run,
// it requests one and returns [ErrStarting]. It returns nil if a search of e's pattern did not find the outbox.
func (s *Shop) inquire(e *Entry, name string, since, tried time.Time) error {
	s.mu.Lock()
	srv := s.servers[e.DB]
	s.mu.Unlock()
	if srv == nil {
		return ErrStarting
	}
	srv.mu.Lock()
	defer srv.mu.Unlock()
	if m := srv.members[name]; m != nil {
		cannotCheck := srv.err != nil || errors.Is(m.err, errLocked) || m.binding == nil
		if cannotCheck || tried.After(since) {
			return cmp.Or(m.status().Err, ErrStarting)
		}
		m.retryAt = time.Time{}
		m.erred = true
		return ErrStarting
	}
	i := slices.IndexFunc(srv.sources, func(src *source) bool { return src.Entry == e })
	switch {
	case i < 0:
	case srv.sources[i].searched.After(since):
		return nil
	case srv.sources[i].unresolved():
		return srv.sources[i].err
	default:
		srv.refind.ring()
	}
	return ErrStarting
}
