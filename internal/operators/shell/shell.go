// Package shell writes command lines for people to paste.
//
// A command is built from its name and its quoted arguments: by [Place.Command] where the outbox's place is known,
// and by [Suggest] inside an error or a warning. [Place.Address] later tells such a suggestion where the outbox is.
//
// All texts follow two rules. Only a command that runs as shown stands in backquotes. A user's value stands
// in Go's double quotes, as %q writes it, or is an argument from [Quote]. So no value can pass for a suggestion,
// and none is decoded or changed. Free text, such as a message's last error, is never addressed.
package shell

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// Quote quotes s as one literal shell word. The result never looks like a flag.
func Quote(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:/@-"
	if s == "" || s[0] == '-' || strings.Trim(s, plain) != "" {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	return s
}

// Visible spells out the unprintable characters of a command line whose words come from [Quote]. The line
// keeps its meaning in shells that know $'…', such as bash and zsh.
func Visible(line string) string {
	var b strings.Builder
	for _, c := range text.Chars(line) {
		switch {
		case c.Plain():
			b.WriteString(c.Bytes)
		case c.Rune == '\n':
			b.WriteString(`'$'\n''`)
		default: // even an ordinary one may get lost when it is copied
			for _, part := range []byte(c.Bytes) {
				fmt.Fprintf(&b, `'$'\x%02x''`, part)
			}
		}
	}
	return b.String()
}

// inSentence is like [Visible], and also spells out the backquote, which would end a suggestion.
func inSentence(line string) string { return strings.ReplaceAll(Visible(line), "`", `'$'\x60''`) }
