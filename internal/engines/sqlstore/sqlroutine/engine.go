package sqlroutine

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
)

// Of returns the routines of a store, and reports whether it has any.
func Of(store *engine.Engine) (optional.Routines, bool) {
	if host := store.RoutineHost; host != nil {
		return host.Routines(), true
	}
	return optional.Routines{}, false
}

// Names returns the names of routines.
func Names(routines []optional.Routine) (names []string) {
	for _, r := range routines {
		names = append(names, r.Name)
	}
	return names
}

// version rises with each change to what a released routine does, so that [Install] replaces older ones.
// A new spelling keeps the version, because a replacement needs privileges and may lose grants.
const version = 3

const markStart = "outbox routine, version "

// Mark returns the text that identifies a routine as ours, and says what it was made for.
func Mark(lanes int) string { return fmt.Sprintf("%s%d, %d lanes", markStart, version, lanes) }

// Fits reports whether the routine writes to this outbox's lanes, even if it is out of date.
func Fits(f optional.FoundRoutine, lanes int) bool {
	return !f.Broken && strings.Contains(f.Text, fmt.Sprintf(", %d lanes", lanes))
}

// sharedParts holds the text that the routines of all engines share. A driver may turn different values into the
// same text: an object into "[object Object]", a long number into 1.79e18, and a missing field into one of {no ids}.
var sharedParts = strings.NewReplacer(
	"{no ids}", "'undefined', 'null', 'None', 'NaN', 'Array', 'System.Byte[]'",
	"{rounded}", `^-?[0-9]([.][0-9]+[eE][+]?|[eE][+])[0-9]+$`,
	"{mangled id}", "message_id looks like an object, a rounded number or a missing value: pass the id itself, as text",
	"{mangled key}", "key looks like an object or a rounded number: pass the key itself, as text",
)

// Parse splits an engine's file into routines. A line "-- routine: SUFFIX" begins each routine, and a
// line "/" ends each statement. Parse fills in {mark} and the text that engines share, and then calls expand on each statement.
func Parse(script string, t dialect.Tables, expand func(string) string) (routines []optional.Routine) {
	script = sharedParts.Replace(strings.ReplaceAll(script, "{mark}", Mark(t.Lanes)))
	for _, section := range strings.Split(script, "\n-- routine: ")[1:] {
		suffix, text, _ := strings.Cut(section, "\n")
		r := optional.Routine{Name: t.Prefix + "_" + suffix}
		for statement := range strings.SplitSeq(text, "\n/\n") {
			statement = strings.TrimSpace(statement)
			if statement != "" {
				r.Create = append(r.Create, expand(statement))
			}
		}
		routines = append(routines, r)
	}
	return routines
}

// HashRemedy says how to repair a producer that stores wrong hashes. It names the routine only if the engine has one.
func HashRemedy(store *engine.Engine, prefix string) string {
	const fix = "fix the producer's hash as docs/produce/other-languages.md says"
	if _, ok := Of(store); ok {
		return "enqueue with the routine " + prefix + "_enqueue, or " + fix
	}
	return fix
}
