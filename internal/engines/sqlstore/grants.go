package sqlstore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
)

// Roles lists the roles that get grants.
var Roles = []string{"producer", "relay", "operator", "consumer"}

// These further roles get grants only if they are named, since most outboxes have no such user.
const (
	ReaderRole     = "reader"
	SubscriberRole = "subscriber"
)

// OptionalRoles lists them.
var OptionalRoles = []string{ReaderRole, SubscriberRole}

// Grantees maps roles to their quoted names. A role that is missing has its default name.
type Grantees map[string]string

// Grants implements [dialect.Granter] for an engine. tables renders the grants of its tables, and extras
// render those that plain grants leave out.
func Grants(o dialect.GrantOptions, quote func(string) (string, error), tables func(Grantees) string, extras ...func(Grantees) string) (string, error) {
	to, err := newGrantees(o.Names, quote)
	if err != nil {
		return "", err
	}
	if o.Plain {
		return tables(to), nil
	}
	var b strings.Builder
	b.WriteString(tables(to))
	for _, extra := range extras {
		b.WriteString(extra(to))
	}
	return b.String(), nil
}

// newGrantees checks and quotes [dialect.GrantOptions.Names]. quote adds the engine's own checks.
func newGrantees(names map[string]string, quote func(string) (string, error)) (Grantees, error) {
	g := Grantees{}
	for _, role := range slices.Concat(Roles, OptionalRoles) {
		name, ok := names[role]
		if !ok {
			continue
		}
		quoted, err := quote(name)
		if err != nil {
			return nil, fmt.Errorf("role name %q %w", name, err)
		}
		g[role] = quoted
	}
	return g, nil
}

// CheckGrantee checks an unquoted name of at most limit bytes, which must contain nothing of forbidden.
// Its error continues a sentence that begins with the name.
func CheckGrantee(name string, limit int, forbidden ...string) error {
	switch {
	case name == "":
		return errors.New("is empty")
	case len(name) > limit:
		return fmt.Errorf("is longer than %d bytes", limit)
	case !utf8.ValidString(name), strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }):
		return errors.New("must be printable UTF-8")
	case name != strings.TrimSpace(name):
		return errors.New("must not begin or end with a space")
	case strings.ContainsAny(name[:1], "\"'`["):
		return errors.New("must be given without quotes")
	case strings.EqualFold(name, "public"): // even in quotes
		return errors.New("would give the privileges to every user")
	}
	// Migration tools replace ${NAME}, even in quotes.
	for _, text := range append([]string{`"`, "${"}, forbidden...) {
		if strings.Contains(name, text) {
			return fmt.Errorf("must not contain %s", text)
		}
	}
	return nil
}

// Roles returns the roles that the script has.
func (g Grantees) Roles() []string {
	return slices.Concat(Roles, slices.DeleteFunc(slices.Clone(OptionalRoles), func(role string) bool { return g[role] == "" }))
}

// Of returns the distinct names of roles, separated by commas.
func (g Grantees) Of(roles ...string) string {
	var names []string
	for _, role := range roles {
		if name := cmp.Or(g[role], "outbox_"+role); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// Fill renders an engine's grants.sql, whose statements are lines that end with " TO outbox_ROLE;". It fills in
// tables and grantees separately, because the name of either may look like the other's placeholder.
// An optional role's statements are one paragraph, which begins with its name.
func (g Grantees) Fill(script string, expand func(string) string) string {
	for _, role := range OptionalRoles {
		if before, rest, found := strings.Cut(script, "\n-- "+role+":"); found && g[role] == "" {
			script = before
			if _, after, more := strings.Cut(rest, "\n\n"); more {
				script += "\n" + after
			}
		}
	}
	var b strings.Builder
	for line := range strings.Lines(script) {
		grant, role, found := strings.Cut(line, " TO outbox_")
		b.WriteString(expand(grant))
		if found {
			b.WriteString(" TO " + g.Of(strings.TrimSuffix(role, ";\n")) + ";\n")
		}
	}
	return b.String()
}
