package shopfile

import (
	"cmp"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/helpers/configerr"
	"github.com/outbox-suite/outbox/internal/operators/schemaglob"
)

func (s *Served) isPattern() bool { return schemaglob.Is(s.Dialect, s.Schema) }

// folded returns the schema of s, or else its DSN's, in the form for comparisons.
func (s *Served) folded() string { return schemaglob.Fold(s.Dialect, cmp.Or(s.Schema, s.site.Schema)) }

// stated is like folded, but does not take an Oracle user for a schema. A logon trigger may choose another.
func (s *Served) stated() string {
	if s.Schema == "" && s.Server.Engine.Name == "oracle" {
		return ""
	}
	return s.folded()
}

// mayBeName reports whether a receiver may take the schema of s literally. SQL Server and Oracle had names with brackets
// before they had patterns.
func (s *Served) mayBeName() bool {
	engine := s.Server.Engine.Name
	return (engine == "sqlserver" || engine == "oracle") && !strings.ContainsAny(s.Schema, "*?")
}

func (s *Served) samePrefix(other *Served) bool {
	return cmp.Or(s.Prefix, outbox.DefaultPrefix) == cmp.Or(other.Prefix, outbox.DefaultPrefix)
}

// checkSharing refuses entries whose settings conflict with those of other entries.
func (s *Served) checkSharing(others []*Served) error {
	id := s.client.transactionalID()
	if id != "" && (s.isPattern() || slices.ContainsFunc(others, func(other *Served) bool { return other.client.transactionalID() == id })) {
		return s.file.at("publish").errorf("outboxes with the same transactional_id would fence each other: name each outbox, with an id of its own")
	}
	for _, other := range others {
		if err := cmp.Or(s.checkSources(other), s.checkLeftAlone(other), other.checkLeftAlone(s)); err != nil {
			return err
		}
		if other.Sleep > 0 && s.keepsAwake(other) || s.Sleep > 0 && other.keepsAwake(s) {
			return s.file.errorf("%s and %s share a database, and a receiver keeps it awake: remove sleep", other.Name, s.Name)
		}
		if s.Publisher == nil || other.Publisher == nil {
			continue
		}
		if other.DB == s.DB && (other.Sleep == 0) != (s.Sleep == 0) {
			return s.file.errorf("%s and %s share a database, so one keeps the other awake: give sleep to both or neither", other.Name, s.Name)
		}
		if s.finds(other) || other.finds(s) {
			return s.file.errorf("%s and %s would both serve one outbox, because their DSNs differ: give them the same DSN, and name the tenants in schema", other.Name, s.Name)
		}
	}
	return nil
}

// finds reports whether the pattern of s matches an outbox that other serves through another
// DSN. It compares only the DSNs' text; the running shop catches the other cases.
func (s *Served) finds(other *Served) bool {
	switch {
	case s.DB == other.DB || s.site.Server == "" || s.site.Server != other.site.Server || !s.samePrefix(other) || !s.isPattern():
		return false
	case !other.isPattern():
		return schemaglob.Match(s.folded(), other.folded())
	}
	// Some poolers choose the database by the user, so equal patterns may be shards.
	schema, _ := schemaglob.Example([]string{s.folded(), other.folded()}, nil)
	return schema != "" && s.folded() != other.folded()
}

// nameSchema sets the schema of s to the one that its DSN implies, if a pattern in the file matches
// that schema. The pattern then skips the schema, even while s cannot log in.
func (s *Served) nameSchema(entries []*Entry) {
	if s.Schema == "" && s.site.Only && slices.ContainsFunc(entries, func(e *Entry) bool { return schemaglob.Match(e.Flags.Target.Schema, s.site.Schema) }) {
		s.Schema = s.site.Schema
	}
}

// checkOverlaps refuses two patterns that match the same schema but publish it differently, unless
// one pattern is narrower.
func checkOverlaps(list []*Served) error {
	patterns := slices.DeleteFunc(slices.Clone(list), func(e *Served) bool { return !e.isPattern() })
	for i, b := range patterns {
		for _, a := range patterns[:i] {
			if a.DB != b.DB || !a.samePrefix(b) || a.publish == b.publish && a.file.Flags.Source == b.file.Flags.Source {
				continue
			}
			schema, err := undecided(a, b, list)
			switch {
			case err != nil:
				return b.file.at("schema").errorf("%s and %s: %w", a.Name, b.Name, err)
			case schema != "":
				return b.file.at("schema").errorf("%s and %s both match a schema such as %s, and neither is narrower: change one so that it is, or add an entry for the overlap",
					a.Name, b.Name, cli.Printable(schema))
			}
		}
	}
	return nil
}

// undecided returns a schema that both patterns match and that no narrower entry takes, or "".
func undecided(a, b *Served, list []*Served) (string, error) {
	both := []string{a.folded(), b.folded()}
	if schema, err := schemaglob.Example(both, nil); schema == "" || schemaglob.Narrower(a.folded(), b.folded()) || schemaglob.Narrower(b.folded(), a.folded()) {
		return "", err
	}
	var taken []string
	for _, e := range list {
		if e.DB == a.DB && e.samePrefix(a) && e.isPattern() && schemaglob.Narrower(e.folded(), a.folded()) && schemaglob.Narrower(e.folded(), b.folded()) {
			taken = append(taken, e.folded())
		}
	}
	return schemaglob.Example(both, taken)
}

// blame returns err with the file's keys in place of Go fields. It adds the line of the first such key
// that the entry has, or else the entry's line.
func (e *Entry) blame(err error) error {
	var keys []string
	err = configerr.Rename(err, func(key string) string {
		if _, given := e.settings[key]; given {
			keys = append(keys, key)
		}
		if e.at(key).path == "" { // it comes from a flag
			return "--" + key
		}
		return key
	})
	for _, key := range []string{"lanes", "prefix", "schema"} { // engines name these as the file does
		if strings.Contains(err.Error(), ": "+key+" is ") || strings.Contains(err.Error(), ": "+key+" has ") {
			keys = append(keys, key)
		}
	}
	return e.at(cmp.Or(keys...)).errorf("%w", err)
}
