package login

import (
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
)

// This file finds and edits single options in the text of a DSN. Only the driver says whether a DSN is valid.

// A Form is a way to write the options of a DSN.
type Form struct {
	option    *regexp.Regexp // matches a separator, a name, and a value as it is written
	separator string
	decode    func(string) (string, error)
	encode    func(string) string
}

var (
	// Query is the form of a DSN that ends in ?name=value&name=value.
	Query = &Form{
		option: regexp.MustCompile(`[?&]([^?&=]*)=([^&]*)`), separator: "&", decode: url.QueryUnescape,
		encode: func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }, // not all drivers read + as a space
	}
	// Spaces is the form name=value name='a value'.
	Spaces = &Form{
		option: regexp.MustCompile(`(?s)\s*([^\s=]+)\s*=\s*('(?:\\.|[^'\\])*'|(?:\\.|[^\s\\])*)`), separator: " ",
		decode: func(s string) (string, error) { return backslashed.ReplaceAllString(unquote(s, "'", "'"), "$1"), nil },
		encode: func(s string) string { return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s) + "'" },
	}
	// Semicolons is the form name=value;name="a value".
	Semicolons = doubling(`(?:^|;)\s*([^;=]*?)\s*=\s*((?:"[^"]*"|[^;"])*)`, `"`, `"`)
	// Braces is the form odbc:name=value;name={a value}.
	Braces = doubling(`(?:^odbc:|;)\s*([^;=]*?)\s*=\s*(\{(?:\}\}|[^}])*\}|[^;]*)`, "{", "}")

	backslashed = regexp.MustCompile(`(?s)\\(.)`)
	// firstPair matches the start of a DSN of pairs, up to a semicolon that ends the first one.
	firstPair = regexp.MustCompile(`^[A-Za-z][\w ]*=([^=]*;)?`)
	// oddUser matches a DSN that begins like pairs, because the name of its user has an equals sign.
	oddUser = regexp.MustCompile(`^[^\s;]*@(tcp[46]?|unix)\(`)
)

// doubling returns a form with semicolons, in whose quoted values the closing mark is doubled.
func doubling(option, opening, closing string) *Form {
	return &Form{
		option: regexp.MustCompile(option), separator: ";",
		decode: func(s string) (string, error) {
			if s = strings.TrimSpace(s); unquote(s, opening, closing) == s {
				return s, nil
			}
			return strings.ReplaceAll(unquote(s, opening, closing), closing+closing, closing), nil
		},
		encode: func(s string) string { return opening + strings.ReplaceAll(s, closing, closing+closing) + closing },
	}
}

func unquote(s, opening, closing string) string {
	if len(s) > 1 && strings.HasPrefix(s, opening) && strings.HasSuffix(s, closing) {
		return s[1 : len(s)-1]
	}
	return s
}

// FormOf returns the form of a DSN.
func FormOf(dsn string) *Form {
	switch first := firstPair.FindStringSubmatch(dsn); {
	case strings.HasPrefix(dsn, "odbc:"):
		return Braces
	case first == nil, oddUser.MatchString(dsn):
		return Query
	case first[1] == "":
		return Spaces
	}
	return Semicolons
}

// An Option is a name and a value in a DSN.
type Option struct {
	Name    string // in lower case, if the form ignores case
	Written string // the value with its quotes or escapes
	Value   string
	// The option's separator begins at start. Its value ends at end.
	start, end int
}

// Options returns the options of a DSN in form f, except those whose value is malformed.
func (f *Form) Options(dsn string) (options []Option) {
	for _, at := range f.option.FindAllStringSubmatchIndex(dsn, -1) {
		o := Option{Name: dsn[at[2]:at[3]], Written: dsn[at[4]:at[5]], start: at[0], end: at[1]}
		if f.separator == ";" {
			o.Name = strings.ToLower(o.Name)
		}
		var err error
		if o.Value, err = f.decode(o.Written); err == nil {
			options = append(options, o)
		}
	}
	return options
}

// find returns the first option of that name.
func find(dsn, name string) (Option, bool) {
	for _, o := range FormOf(dsn).Options(dsn) {
		if o.Name == name {
			return o, true
		}
	}
	return Option{}, false
}

// Cut removes an option from a DSN of the form [Query] or [Spaces], and returns its value. It changes nothing else.
func Cut(dsn, name string) (rest, value string, found bool) {
	o, found := find(dsn, name)
	switch {
	case !found:
		return dsn, "", false
	case o.end == len(dsn), FormOf(dsn) == Spaces:
		return strings.TrimSpace(dsn[:o.start] + dsn[o.end:]), o.Value, true
	}
	return dsn[:o.start+1] + dsn[o.end+1:], o.Value, true
}

// Append adds an option to a DSN that has others.
func Append(dsn, name, value string) string {
	f := FormOf(dsn)
	return strings.TrimRight(dsn, f.separator) + f.separator + name + "=" + f.encode(value)
}

// Beside returns dsn with a relative password_file or token_file resolved against dir.
func Beside(dsn, dir string) string {
	f := FormOf(dsn)
	dir += string(filepath.Separator)
	for _, name := range []string{PasswordFile, TokenFile} {
		o, _ := find(dsn, name)
		if o.Value == "" || filepath.IsAbs(o.Value) {
			continue
		}
		path := f.encode(dir + o.Value)
		if f == Query { // leave it to the driver what a + means
			path = f.encode(dir) + o.Written
		}
		dsn = dsn[:o.end-len(o.Written)] + path + dsn[o.end:]
	}
	return dsn
}

var passwordPair = regexp.MustCompile(`(?i)(password|pwd)\s*=`)

// HasPassword reports whether text has a pair with a password. In a DSN of pairs, a wrong separator can make such a
// pair a part of the host, the user or the database, which errors show.
func HasPassword(text string) bool { return passwordPair.MatchString(text) }
