package move

import (
	"context"
	"slices"
	"strings"
)

// A copy of a database includes the move's state, so the state cannot tell a copy from its original. If both
// took part in one move, two outboxes would open with the same messages. So each side records the other's
// identity. If a stored state names none, only the states are compared.

// apart refuses a new move whose target is the source itself, before anything changes.
func (m *mover) apart(context.Context) error {
	if m.from.free() && m.from.identity != "" && m.from.identity == m.to.identity {
		return refuse("the target is the source: name another database, schema or prefix; " +
			"if it is a copy on another server, run outbox migrate --new-identity on it")
	}
	return nil
}

// unhidden refuses a target whose schema comes before the source's on the search path, since it would hide the source.
func (m *mover) unhidden(ctx context.Context) error {
	from, to := m.from.box, m.to.box
	source, target := m.from.engine.Searcher, m.to.engine.Searcher
	if source == nil || target == nil || from.Tables().Schema != "" || from.Tables().Prefix != to.Tables().Prefix {
		return nil
	}
	site, path, err := source.Path(ctx, from.DB())
	before := path[:max(0, slices.Index(path, m.from.schema))]
	if err != nil || !slices.ContainsFunc(before, func(schema string) bool { return strings.EqualFold(schema, m.to.schema) }) {
		return err
	}
	if other, _, err := target.Path(ctx, to.DB()); err != nil || other != site {
		return err
	}
	return refuse("tables in schema %q would hide the source, whose sessions look there before %q: choose another schema or prefix, "+
		"or first name the source's schema with --schema or Config.Schema, here and in every program that uses it", m.to.schema, m.from.schema)
}

// related reports whether one side is a copy of the other.
func (m *mover) related() bool {
	from, _, _ := strings.Cut(m.from.identity, " ")
	to, _, _ := strings.Cut(m.to.identity, " ")
	return from != "" && from == to
}

// paired reports whether the target's state belongs to the source's move.
func (m *mover) paired() bool { return m.from.Move == m.to.Move && m.to.Source == m.from.Self }

// original checks that s is the outbox that peer has recorded.
func (m *mover) original(s, peer *side) error {
	if m.cfg.Renamed || peer.Peer == "" || peer.Peer == s.identity {
		return nil
	}
	_, names, _ := strings.Cut(peer.Peer, " ")
	return refuse("the %s is a copy or was renamed, since the move began with %s: name that outbox; "+
		"if this one has replaced it for good, add --renamed or set Config.Renamed", s.role, names)
}

// originals checks both sides of an unfinished move.
func (m *mover) originals(context.Context) error {
	if m.to.free() {
		return nil
	}
	if err := m.original(m.from, m.to); err != nil || m.from.free() {
		return err
	}
	return m.original(m.to, m.from)
}

// remember updates the identities of a resumed move.
func (m *mover) remember(ctx context.Context) error {
	for _, pair := range [][2]*side{{m.to, m.from}, {m.from, m.to}} {
		if s, peer := pair[0], pair[1]; !s.free() && s.Peer != peer.identity {
			s.Peer = peer.identity
			if err := s.save(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
