package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// WriteJSON writes v as an indented JSON document.
func WriteJSON(w io.Writer, v any) error { return WriteJSONAt(w, v, "") }

// WriteJSONAt is like [WriteJSON] for a value inside a document. Each line but the first begins with indent.
func WriteJSONAt(w io.Writer, v any, indent string) error {
	e := json.NewEncoder(jsonWriter{w})
	e.SetEscapeHTML(false)
	e.SetIndent(indent, "  ")
	return e.Encode(v)
}

// ClipFor returns a function that shortens text only if w is a terminal.
func ClipFor(w io.Writer) func(s string, n int) string {
	if IsTerminal(w) {
		return text.Clip
	}
	return func(s string, _ int) string { return s }
}

// Age formats a duration for people.
func Age(d time.Duration) string {
	switch {
	case d <= 0:
		return "0s"
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < 24*time.Hour:
		return d.Round(time.Second).String()
	default:
		return fmt.Sprintf("%dd%s", d/(24*time.Hour), (d % (24 * time.Hour)).Round(time.Hour))
	}
}

// Messages returns "1 message" or "n messages".
func Messages(n int) string {
	if n == 1 {
		return "1 message"
	}
	return fmt.Sprintf("%d messages", n)
}

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// Outboxes returns "1 outbox" or "n outboxes".
func Outboxes(n int) string {
	if n == 1 {
		return "1 outbox"
	}
	return fmt.Sprintf("%d outboxes", n)
}
