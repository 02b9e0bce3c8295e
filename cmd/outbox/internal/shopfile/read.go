package shopfile

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
)

// reader collects the mistakes in a shop file.
type reader struct {
	path  string
	errs  []error
	flags *flag.FlagSet // used to validate values
	// read caches the settings of each node, so that a YAML alias is not parsed again. The value is
	// nil while the node is being read.
	read map[*yaml.Node]map[string]setting
}

func (r *reader) failf(line int, format string, args ...any) {
	if !r.gaveUp() {
		r.errs = appendNew(r.errs, place{r.path, max(line, 1)}.errorf(format, args...))
	}
}

func (r *reader) gaveUp() bool { return len(r.errs) >= maxMistakes }

// appendNew appends err unless errs already has it. Otherwise a mistake in the defaults would be
// repeated for every entry.
func appendNew(errs []error, err error) []error {
	if slices.ContainsFunc(errs, func(e error) bool { return e.Error() == err.Error() }) {
		return errs
	}
	return append(errs, err)
}

// yamlPair is an item of a mapping.
type yamlPair struct{ key, value *yaml.Node }

// pairs returns the items of a mapping, with aliases resolved.
func (r *reader) pairs(n *yaml.Node, form string) (pairs []yamlPair) {
	if n.Kind != yaml.MappingNode && n.Tag != "!!null" {
		r.failf(n.Line, "expected lines of the form %s", form)
		return nil
	}
	seen := make(map[string]int)
	for item := range slices.Chunk(n.Content, 2) {
		key, value := cmp.Or(item[0].Alias, item[0]), cmp.Or(item[1].Alias, item[1])
		if len(key.Value) > maxValue || len(value.Value) > maxValue {
			r.failf(key.Line, "a name or value has more than %d KiB: shorten it", maxValue>>10)
			continue
		}
		if first, twice := seen[key.Value]; twice {
			r.failf(key.Line, "%s is also in line %d: give it once", cli.Shown(key.Value), first)
			continue
		}
		seen[key.Value] = key.Line
		pairs = append(pairs, yamlPair{key, value})
	}
	return pairs
}

func (r *reader) entries(root *yaml.Node) (entries []*Entry) {
	defaults := make(map[string]setting)
	var outboxes []yamlPair
	for _, p := range r.pairs(root, "`defaults:` and `outboxes:`") {
		switch key := p.key.Value; {
		case key == "defaults":
			maps.Copy(defaults, r.once(p.value, r.settings))
		case key == "outboxes":
			outboxes = r.pairs(p.value, "`name:`, without a dash, each with its settings below")
		case !strings.HasPrefix(key, "x-"): // keys that begin with x- only hold YAML anchors
			r.failf(p.key.Line, "section %s is unknown: use defaults and outboxes, and indent what belongs to them", cli.Shown(key))
		}
	}
	if s, given := defaults[producersKey]; given {
		r.failf(s.line, "producers cannot be a default, since each consumer has its own topics: move it to the consumer's entry")
	}
	if len(outboxes) > maxEntries {
		r.failf(outboxes[maxEntries].key.Line, "the file has more than %d entries: use a pattern, or split the file", maxEntries)
		return nil
	}
	for _, p := range outboxes {
		e := &Entry{place: place{r.path, p.key.Line}, Name: p.key.Value, settings: maps.Clone(defaults)}
		if !IsName(e.Name) {
			r.failf(e.line, "%s cannot be a name: use up to 64 letters, digits, dots, dashes and underscores", cli.Shown(e.Name))
		}
		own := r.once(p.value, r.settings)
		maps.Copy(e.settings, own)
		e.inheritsPublish = own["from"].key != "" && own["publish"].key == ""
		fs := e.Flags.ForFile()
		for key, s := range e.settings {
			if !slices.Contains(secretKeys, key) && key != producersKey {
				_ = fs.Set(key, s.value) // reader.settings has validated the value
			}
		}
		entries = append(entries, e)
	}
	if len(entries) == 0 && len(r.errs) == 0 {
		r.failf(root.Line, "the file names no outbox: add one under `outboxes:`")
	}
	return entries
}

// once returns read(n), which it calls only once for each node. The caller must not change the result.
func (r *reader) once(n *yaml.Node, read func(*yaml.Node) map[string]setting) map[string]setting {
	settings, met := r.read[n]
	if met && settings == nil {
		r.failf(n.Line, "these settings merge themselves: remove the alias")
	} else if !met && !r.gaveUp() {
		r.read[n] = nil
		settings = read(n)
		r.read[n] = settings
	}
	return settings
}

// merge returns the settings of a mapping, or of a list of mappings in which the first one wins.
func (r *reader) merge(n *yaml.Node) map[string]setting {
	if n.Kind != yaml.SequenceNode {
		return r.settings(n)
	}
	merged := make(map[string]setting)
	for _, from := range slices.Backward(n.Content) {
		maps.Copy(merged, r.once(cmp.Or(from.Alias, from), r.settings))
	}
	return merged
}

// settings returns the settings of a mapping.
func (r *reader) settings(n *yaml.Node) map[string]setting {
	merged, own := make(map[string]setting), make(map[string]setting)
	for _, p := range r.pairs(n, "`setting: value`") {
		if r.gaveUp() {
			break
		}
		if p.key.Tag == "!!merge" {
			maps.Copy(merged, r.once(p.value, r.merge))
			continue
		}
		if p.key.Value == producersKey {
			own[producersKey] = r.producers(p)
			continue
		}
		s := setting{place: place{r.path, p.key.Line}, key: p.key.Value, value: strings.TrimSpace(p.value.Value)}
		if p.value.Tag == "!!null" {
			s.value = ""
		}
		slot := s.key
		if slices.Contains(secretKeys, s.key) {
			slot, _, _ = strings.Cut(s.key, "-")
		}
		if err := s.check(r.flags, p.value); err != nil {
			r.failf(s.line, "%w", err)
		} else if other, both := own[slot]; both {
			r.failf(s.line, "%s and %s exclude each other: give one", other.key, s.key)
		}
		own[slot] = s
	}
	maps.Copy(merged, own)
	return merged
}

// check validates the setting and its node n against fs, and converts a boolean to the spelling that package flag accepts.
func (s *setting) check(fs *flag.FlagSet, n *yaml.Node) error {
	misspelled := checkSpelling(s.key, n)
	f, isSecret := fs.Lookup(s.key), slices.Contains(secretKeys, s.key)
	switch {
	case slices.Contains(relayflags.OfProcess, s.key):
		return fmt.Errorf("%s concerns the whole process: give it as --%[1]s", s.key)
	case f == nil && !isSecret:
		keys := append(slices.Clone(secretKeys), producersKey)
		fs.VisitAll(func(f *flag.Flag) { keys = append(keys, f.Name) })
		if meant := cli.Suggestion(strings.ToLower(s.key), keys); meant != "" {
			return fmt.Errorf("setting %s is unknown%s", cli.Shown(s.key), meant)
		}
		return fmt.Errorf("setting %s is unknown: use the flags of `outbox relay --help` and `outbox receive --help`, without dashes in front", cli.Shown(s.key))
	case misspelled != nil:
		return misspelled
	case s.value == "":
		return fmt.Errorf("%s needs one value: give it, or remove the line", s.key)
	case strings.HasSuffix(s.key, "-env") && !cli.VariableName.MatchString(s.value):
		return fmt.Errorf("%s takes the name of an environment variable, without a $", s.key)
	case strings.Contains(s.value, "${"):
		return fmt.Errorf("%s has a variable, which is not expanded: write the value, or use dsn-env, publish-env or from-env", s.key)
	case isSecret:
		return nil
	}
	if _, ok := f.Value.(interface{ IsBoolFlag() bool }); ok {
		var yes bool
		if err := yaml.Unmarshal([]byte(s.value), &yes); err != nil {
			return fmt.Errorf("%s: give true or false", s.key)
		}
		s.value = strconv.FormatBool(yes)
	}
	if err := f.Value.Set(s.value); err != nil {
		return fmt.Errorf("%s: %w", s.key, err)
	}
	return nil
}
