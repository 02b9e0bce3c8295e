// Package configerr words the errors about settings.
//
// Such an error names a setting as Go does: "Config.PollMax must be at least 1ms, got 0s". The command
// uses [Rename] to show the flag, URL option or shop file's key instead.
package configerr

import (
	"fmt"
	"regexp"
	"strings"
)

// NotNegative returns an error if the named setting is negative.
func NotNegative[T ~int | ~int64](name string, value T) error {
	if value < 0 {
		return fmt.Errorf("%s must not be negative, got %v", name, value)
	}
	return nil
}

var (
	// goName matches a quoted value, a suggested command, or a setting's name at the start of a word. It skips a name in
	// parentheses, which follows the flag in a text for both kinds of user.
	goName    = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"|\x60outbox [^\x60\n]*\x60|(^|\s|--[a-z-]+ or )(?:Config|SourceConfig|Entry|ReplayOptions|UndoOptions)(?:\.([A-Z]\w*))+`)
	wordStart = regexp.MustCompile(`\B[A-Z]+`)
)

// Rename replaces the Go names of settings in the text of err, in order. For Config.PollMax it calls
// spell("poll-max"), and keeps the Go name if the result is empty. It returns nil for nil.
func Rename(err error, spell func(key string) string) error {
	if err == nil {
		return nil
	}
	text := goName.ReplaceAllStringFunc(err.Error(), func(match string) string {
		parts := goName.FindStringSubmatch(match)
		before, field := parts[1], parts[2]
		if field == "" {
			return match
		}
		key := strings.ToLower(wordStart.ReplaceAllString(field, "-$0"))
		switch name := spell(key); {
		case name == "":
			return match
		case before == name+" or ": // the text has named the flag already
			return name
		default:
			return before + name
		}
	})
	return Reword(err, text)
}

// Nest renames the settings in the text of err for a Config that holds theirs in a field. With the field
// "Relay", Config.PollMax becomes Config.Relay.PollMax. It returns nil for nil.
func Nest(err error, field string) error {
	if err == nil {
		return nil
	}
	text := goName.ReplaceAllStringFunc(err.Error(), func(match string) string {
		if match[0] == '"' || match[0] == '`' {
			return match
		}
		return strings.Replace(match, "Config.", "Config."+field+".", 1)
	})
	return Reword(err, text)
}

// Reword returns an error that wraps err and has the given text.
func Reword(err error, text string) error {
	if text == err.Error() {
		return err
	}
	return &rewordedError{err, text}
}

type rewordedError struct {
	err  error
	text string
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }
