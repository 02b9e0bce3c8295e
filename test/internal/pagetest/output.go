package pagetest

import (
	"regexp"
	"strings"
)

// variable matches what differs from run to run: an id, a time, a duration or a number.
var variable = regexp.MustCompile(`[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|\d{4}-\d\d-\d\d[T ][\d:.]+Z?|(?:\d[\d.]*(?:ms|h|m|s))+\b|\d+(?:[,.]\d+)*`)

// shape hides a line's spacing and its variables. A zero stays, since a count such as "0 missing" is the point of its line.
func shape(line string) string {
	return variable.ReplaceAllStringFunc(strings.Join(strings.Fields(line), " "), func(s string) string {
		if s == "0" {
			return s
		}
		return "\x00"
	})
}

// Lacks returns the first line of the recipe's output that a command has not printed, or "".
//
// The lines must come in order, and others may stand between them. Any id, time, duration or number
// matches another, except that the page's 0 matches only 0. An ellipsis, …, matches any text.
func (r *Recipe) Lacks(printed string) string {
	lines := strings.Split(printed, "\n")
	for _, want := range r.Output {
		pattern := strings.NewReplacer("…", ".*", "\x00", "(?:"+variable.String()+")").Replace(regexp.QuoteMeta(shape(want)))
		wanted := regexp.MustCompile("^" + pattern + "$")
		for len(lines) > 0 && !wanted.MatchString(strings.Join(strings.Fields(lines[0]), " ")) {
			lines = lines[1:]
		}
		if len(lines) == 0 {
			return want
		}
		if want != "…" {
			lines = lines[1:]
		}
	}
	return ""
}
