package diagnose

import (
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Remedies that several findings share.
const (
	Migrate = "run `outbox migrate` or call Migrate"
	restore = "restore it from a backup, or create it as `outbox schema` shows"
)

// Judge returns the inspection with the schema's version, its lanes and its findings added. The
// caller compares version and lanes with its own.
func Judge(f *Facts, in dialect.Inspection) dialect.Inspection {
	problem := func(format string, args ...any) { in.Problems = append(in.Problems, fmt.Sprintf(format, args...)) }
	m := f.Meta()
	in.Version, in.Serves, in.Lanes = m.Version, m.Serves, m.Lanes
	switch {
	case f.obstacle() != "":
		problem("%s", f.obstacle())
		return in
	case m.Serves > sqlstore.Newest:
		return in
	case f.interrupted():
		problem("the schema is not complete, because its migration was interrupted: %s", Migrate)
	case len(f.Taken) > 0:
		in.Warnings = append(in.Warnings, f.taken())
	}
	for _, name := range f.missing() {
		problem("table %s is missing: %s", name, restore)
	}
	if !f.Usable() {
		return in
	}
	if f.Row == nil && f.Tables["{meta}"] == Present {
		problem("table %s is empty: %s", f.Name("{meta}"), Migrate)
	}
	if f.Row != nil && !m.HasID && m.Version >= sqlstore.Identified {
		in.Warnings = append(in.Warnings, fmt.Sprintf("table %s has no id, so the outbox cannot be told from others: %s", f.Name("{meta}"), Migrate))
	}
	if f.lacksLanes() {
		problem("%d of %d lanes have no row in %s, so their messages wait forever: %s", m.Lanes-f.LaneRows, m.Lanes, f.Name("{lane}"), Migrate)
	}
	if f.Outside > 0 {
		problem("%d rows of %s are beyond the schema's %d lanes: delete those with lane above %d", f.Outside, f.Name("{lane}"), m.Lanes, m.Lanes-1)
	}
	return in
}

func (f *Facts) lacksLanes() bool {
	return f.Tables["{lane}"] == Present && f.LaneRows < f.Meta().Lanes
}

// NoIndex returns the problem of a table that lacks an index. Both names are quoted.
func NoIndex(table, index string) string {
	return fmt.Sprintf("table %s has no index %s: create it as `outbox schema` shows", table, index)
}
