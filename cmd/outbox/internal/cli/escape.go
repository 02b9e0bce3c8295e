package cli

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// Printable quotes text that could control the terminal, or pass for another.
func Printable(s string) string {
	if Escaped(s) == s && strings.TrimSpace(s) == s {
		return s
	}
	return `"` + Escaped(inQuotes.Replace(s)) + `"`
}

var inQuotes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// Escaped spells out the misleading characters of a sentence as Go does. Unlike [Printable] it adds no quotes,
// so a command in the sentence stays as it is.
func Escaped(s string) string { return escape(s, "") }

// EscapedLines is like [Escaped], but keeps line breaks and tabs.
func EscapedLines(s string) string { return escape(s, "\n\t") }

func escape(s, keep string) string {
	var b strings.Builder
	for _, c := range text.Chars(s) {
		if c.Misleads() && !strings.ContainsRune(keep, c.Rune) {
			b.WriteString(strings.Trim(strconv.QuoteToASCII(c.Bytes), `"`))
		} else {
			b.WriteString(c.Bytes)
		}
	}
	return b.String()
}

// A jsonWriter escapes the characters that JSON allows in a string, although a terminal obeys them. Each write must hold whole characters.
type jsonWriter struct{ w io.Writer }

func (j jsonWriter) Write(p []byte) (int, error) {
	safe := make([]byte, 0, len(p))
	for _, r := range string(p) {
		if r > '~' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			safe = fmt.Appendf(safe, `\u%04x`, r)
		} else {
			safe = utf8.AppendRune(safe, r)
		}
	}
	_, err := j.w.Write(safe)
	return len(p), err
}
