package event

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Properties holds, by name, the functions that set a property of a broker's message M.
type Properties[M any] map[string]func(m *M, value string) error

// Check returns an error if one of the names is unknown.
func (p Properties[M]) Check(names []string) error {
	for _, name := range names {
		if p[name] == nil {
			return fmt.Errorf("Config.Properties: a header cannot set the property %q: use %s", name, strings.Join(slices.Sorted(maps.Keys(p)), ", "))
		}
	}
	return nil
}

// Set gives each named property the value of the header with its name, if there is one. The names must have passed Check.
func (p Properties[M]) Set(m *M, names []string, headers map[string]string) error {
	for _, name := range names {
		if headers[name] == "" {
			continue
		}
		if err := p[name](m, headers[name]); err != nil {
			return fmt.Errorf("header %s %w, or leave it out of properties (Config.Properties)", name, err)
		}
	}
	return nil
}
