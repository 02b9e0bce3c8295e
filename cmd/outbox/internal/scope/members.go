package scope

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/internal/operators/schemaglob"
	shellword "github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/shop"
)

var errNoSchema = fmt.Errorf("%w: the pattern matches no schema with outbox tables", outbox.ErrNotReady)

// newTenantHint says how to add a tenant to an entry with this prefix. A shop file has no name for that tenant yet.
func newTenantHint(prefix string) string {
	place := shellword.Place{Flags: shellword.AnyDSN}
	place.Tables.Prefix = prefix
	return "create a new tenant's tables with " + place.Command("migrate", "--schema NAME"+shellword.Selector(place.Tables), "NAME").String()
}

// Member is an outbox of a shop file, before it is opened.
type Member struct {
	Name     string
	Server   database.Server
	Tables   database.Target
	Receives bool  // its entry has a source
	Err      error // why it cannot be opened
	entry    *shopfile.Entry
	// expand is set if the member is a schema pattern. It returns the selected outboxes.
	expand func(context.Context) ([]Member, error)
}

// Place returns how a suggested command reaches m.
func (s *Scope) Place(m Member) shellword.Place {
	m.Tables.DSN = m.Server.DSN
	place := m.Tables.Place(m.Server.Engine)
	if !m.Server.Engine.DependsOnFolder(m.Server.DSN) { // as one from a variable may
		place.Flags = shellword.InShop(s.Config, m.Name)
	}
	return place
}

// Entries returns the selected entries of the shop file. It does not connect.
func (s *Scope) Entries(p *cli.Process, pools shopfile.Pools) ([]Member, error) {
	file := s.file
	if file == nil {
		var err error
		if file, err = shopfile.Read(s.Config); err != nil {
			return nil, err
		}
	}
	var list []Member
	entries := make([]shop.Entry, len(file))
	for i, e := range file {
		m := Member{Name: e.Name, Tables: e.Flags.Target, Receives: e.Receives(), entry: e}
		m.Server, m.Err = pools.Open(p, e)
		if m.Err == nil {
			entries[i] = e.On(m.Server)
		}
		if schemaglob.Is(entries[i].Dialect, m.Tables.Schema) {
			m.expand = func(ctx context.Context) (selected []Member, _ error) {
				found, err := shop.Expand(ctx, entries, i)
				if err == nil && s.explains && len(s.Names) == 0 {
					prefix := cmp.Or(m.Tables.Prefix, outbox.DefaultPrefix)
					if text, _ := schemaglob.LeftOut(ctx, entries[i].Dialect, m.Server.DB, m.Tables.Schema, prefix); text != "" {
						p.Tell("%s: %s\n", m.Name, text)
					}
				}
				if err == nil && len(found) == 0 {
					found, err = shop.Expand(ctx, entries[i:i+1], 0)
					if err == nil && len(found) == 0 {
						err = fmt.Errorf("%w: correct it, or %s", errNoSchema, newTenantHint(m.Tables.Prefix))
					}
					return nil, err // err is nil if narrower entries cover all matching schemas
				}
				for _, f := range found {
					one := Member{Name: f.Name, Server: m.Server, Tables: m.Tables, entry: e}
					one.Tables.Schema = f.Schema
					if s.selects(one) {
						selected = append(selected, one)
					}
				}
				return selected, err
			}
		}
		s.prefixes.Store(m.Name, m.Tables.Prefix)
		if s.selects(m) {
			list = append(list, m)
		}
	}
	return list, nil
}

// Expand calls got with the outboxes of each entry, concurrently. If a pattern cannot be expanded,
// got receives it as one member with the error.
func (s *Scope) Expand(ctx context.Context, entries []Member, got func(i int, list []Member)) {
	statusreport.Each(poolsOf(entries), func(i int, server *statusreport.Server) {
		m := entries[i]
		if m.Err == nil && m.expand != nil {
			var list []Member
			list, m.Err = statusreport.Ask(ctx, server, s.Timeout, m.expand)
			if m.Err == nil {
				got(i, list)
				return
			}
		}
		got(i, []Member{m})
	})
}

// members returns the selected outboxes in the file's order.
func (s *Scope) members(ctx context.Context, p *cli.Process, pools shopfile.Pools) ([]Member, error) {
	s.explains = true
	entries, err := s.Entries(p, pools)
	lists := make([][]Member, len(entries))
	s.Expand(ctx, entries, func(i int, list []Member) { lists[i] = list })
	return slices.Concat(lists...), err
}

func poolsOf(members []Member) []*sql.DB {
	pools := make([]*sql.DB, len(members))
	for i, m := range members {
		pools[i] = m.Server.DB
	}
	return pools
}
