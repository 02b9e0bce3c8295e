package ui

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html/template"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/internal/operators/selection"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// functions holds the template functions.
var functions = template.FuncMap{
	"visible":  visible,
	"exact":    exact,
	"blank":    blankForm,
	"states":   func() []string { return states },
	"advice":   advice,
	"clip":     func(n int, s string) string { return text.Clip(s, n) },
	"age":      age,
	"count":    count,
	"grouped":  grouped,
	"utc":      utc,
	"id":       func(id [16]byte) string { return uuid.UUID(id).String() },
	"plural":   plural,
	"erased":   outbox.IsErased,
	"final":    isFinal,
	"failure":  failureOf,
	"counts":   counts,
	"unread":   func(n int64) string { return count(n, outbox.DefaultCount) },
	"row":      buttonRowOf,
	"field":    field,
	"keyQuery": keyQuery,
	"short":    short,
	"forTable": selection.ForTable,
	"rfc3339":  func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
}

// counts reports whether an action in the audit log changes a number of messages.
func counts(action string) bool {
	return !actions[action].scoped && action != outbox.ActionRemoveSubscriber && action != outbox.ActionClosePosition
}

// failureOf returns a message's reason, unless it only says why the message waits, or that it has expired.
func failureOf(reason string) string {
	if frozen.OnlyNamesState(reason) {
		return ""
	}
	return reason
}

// age formats a duration in at most two units.
func age(d time.Duration) string {
	if d < 0 {
		return "-" + age(-d)
	}
	switch {
	case d < time.Millisecond:
		return strconv.FormatInt(d.Microseconds(), 10) + " µs"
	case d < time.Second:
		return strconv.FormatInt(d.Milliseconds(), 10) + " ms"
	case d < 10*time.Second:
		return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) + " s"
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return two(d, time.Minute, "min", time.Second, "s")
	case d < 24*time.Hour:
		return two(d, time.Hour, "h", time.Minute, "min")
	default:
		return two(d, 24*time.Hour, "d", time.Hour, "h")
	}
}

func two(d, large time.Duration, name string, small time.Duration, smallName string) string {
	n, rest := d/large, d%large/small
	if rest == 0 {
		return fmt.Sprintf("%d %s", n, name)
	}
	return fmt.Sprintf("%d %s %d %s", n, name, rest, smallName)
}

// count formats n with thousands separators, and marks it if counting stopped there.
func count(n, limit int64) string {
	if n >= limit {
		return grouped(n) + "+"
	}
	return grouped(n)
}

func grouped(n int64) string { return text.Group(strconv.FormatInt(n, 10)) }

// short abbreviates an id to its timestamp and last digits.
func short(id [16]byte) string {
	s := uuid.UUID(id).String()
	return s[:8] + "…" + s[len(s)-6:]
}

// plural returns, for example, "1 message" or "2 messages".
func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	if strings.HasSuffix(what, "x") {
		what += "e"
	}
	return grouped(int64(n)) + " " + what + "s"
}

// utc formats t in UTC.
func utc(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05") }

// maxShown is how much of a payload is shown.
const maxShown = 64 << 10

// payload is a payload prepared for display.
type payload struct {
	Size  int
	Nil   bool
	Shown bool   // the user asked to see it
	Kind  string // the format of Text
	Text  template.HTML
	Cut   bool
}

func payloadOf(b []byte, show bool) payload {
	p := payload{Size: len(b), Nil: b == nil, Shown: show && len(b) > 0}
	if !p.Shown {
		return p
	}
	isOneLine := !bytes.ContainsAny(b, "\r\n") // other JSON has a layout of its own
	if isOneLine && len(b) <= maxShown && json.Valid(b) && statusreport.Nesting(b) <= maxNested {
		var indented bytes.Buffer
		err := json.Indent(&indented, b, "", "  ")
		if err == nil && indented.Len() <= 4*maxShown {
			p.Kind, p.Text = "JSON, indented for reading", lines(indented.String())
			return p
		}
	}
	p.Cut = len(b) > maxShown
	if p.Cut {
		b = b[:maxShown]
		for range utf8.UTFMax - 1 { // drop a truncated character
			if r, size := utf8.DecodeLastRune(b); r == utf8.RuneError && size == 1 {
				b = b[:len(b)-1]
			}
		}
	}
	if utf8.Valid(b) && !bytes.ContainsRune(b, 0) {
		p.Kind, p.Text = "text", lines(string(b))
		return p
	}
	// A hex dump is four times as long as its input.
	p.Cut = p.Cut || len(b) > maxShown/4
	p.Kind, p.Text = "hexadecimal, because it is not text", lines(hex.Dump(b[:min(len(b), maxShown/4)]))
	return p
}

// maxNested limits the depth of JSON that gets indented. Indentation grows with lines times
// depth, and 64 KiB can nest ten thousand levels.
const maxNested = 100
