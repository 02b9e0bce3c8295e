package cli

import (
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// ParseID parses a message id. It accepts only the form with hyphens.
func ParseID(s string) (uuid.UUID, error) {
	id, err := uuid.Parse(s)
	if err != nil || len(s) != 36 {
		return uuid.UUID{}, errors.New("give a UUID, for example 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11")
	}
	return id, nil
}

// Given reports whether the command line has one of the named flags.
func Given(fs *flag.FlagSet, names ...string) (given bool) {
	fs.Visit(func(f *flag.Flag) { given = given || slices.Contains(names, f.Name) })
	return given
}

// flagError rewrites err to spell flags as the help does and to suggest a similar flag.
func flagError(err error, fs *flag.FlagSet) error {
	meant := ""
	if name, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: -"); unknown {
		var names []string
		fs.VisitAll(func(f *flag.Flag) { names = append(names, "--"+f.Name) })
		meant = Suggestion("--"+strings.TrimPrefix(name, "-"), names)
		if name == "outbox" && fs.Lookup("schema") != nil {
			dsn := "--dsn"
			if fs.Lookup("to") != nil {
				dsn = "--from"
			}
			meant = "; choose one outbox with " + dsn + ", --schema and --prefix"
		}
		selectsWaiting := fs.Lookup("enqueued-since") != nil && fs.Lookup("since") == nil
		if selectsWaiting && (name == "since" || name == "until") {
			meant = "; select waiting messages by time with --enqueued-since and --older-than"
		}
		if name == "from" && fs.Name() == "relay" || name == "config" && fs.Name() == "receive" {
			meant = "; outbox receive --from receives for one outbox, and outbox relay --config for those of a shop file"
		}
	}
	number := "give a number"
	if _, name, ok := strings.Cut(err.Error(), "for flag -"); ok {
		name, _, _ = strings.Cut(name, ":")
		if f := fs.Lookup(name); f != nil && isDuration(f.Value) {
			number = "give a duration, for example 500ms or 15s"
		}
	}
	return errors.New(strings.NewReplacer(
		"provided but not defined: -", "is not known: --",
		"for flag -", "for flag --",
		": parse error", ": "+number,
		": value out of range", ": the number is too large",
		"needs an argument: -", "needs an argument: --",
	).Replace(valueWithLogin.ReplaceAllString(err.Error(), "$1 "+notShown+" $2")) + meant)
}

// valueWithLogin matches package flag's complaint about a value that may be a DSN.
var valueWithLogin = regexp.MustCompile(`^(invalid (?:boolean )?value) ".*(?i:@|password|pwd).*" (for (?:flag )?-)`)

const notShown = "(not shown, it may hold a password)"

func isDuration(v flag.Value) bool {
	getter, ok := v.(flag.Getter)
	if !ok {
		return false
	}
	_, ok = getter.Get().(time.Duration)
	return ok
}

// Shown quotes an argument for an error text, unless it may hold a password.
func Shown(arg string) string {
	if strings.ContainsAny(arg, "@=/") {
		return notShown
	}
	return fmt.Sprintf("%q", text.Clip(arg, 65))
}

// NumberFlag defines a flag that takes a number above 0.
func NumberFlag(fs *flag.FlagSet, p *int, name, usage string) {
	fs.Func(name, usage, func(s string) error {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return errors.New("give a number above 0")
		}
		*p = n
		return nil
	})
}

// VariableName matches the name of an environment variable.
var VariableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// otherNames holds the settings whose flag or variable is not named after their Go field.
var otherNames = map[string]string{ //nolint:gosec // names of variables, not secrets
	"hosts":    "--host",
	"user":     "OUTBOX_UI_USER",
	"token":    "OUTBOX_UI_TOKEN or --token-file",
	"password": "OUTBOX_UI_PASSWORD or --password-file",
}

// typedName returns what a user types for a setting, or "" if the command has no such setting.
func typedName(fs *flag.FlagSet, key string) string {
	if fs.Lookup(key) != nil {
		return "--" + key
	}
	return otherNames[key]
}
