// Package shell writes command lines for people to paste. [Address] and [Place] add an outbox's flags to a suggested command.
package shell

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Quote quotes s as one literal shell word.
func Quote(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:/@-"
	if s == "" || strings.Trim(s, plain) != "" {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	return s
}

// Visible spells out the unprintable characters of a command line whose words come from [Quote]. The line
// keeps its meaning in shells that know $'…', such as bash and zsh.
func Visible(line string) string {
	var b strings.Builder
	for line != "" {
		r, size := utf8.DecodeRuneInString(line)
		switch {
		case r == '\n':
			b.WriteString(`'$'\n''`)
		case r == utf8.RuneError || !strconv.IsPrint(r):
			for i := range size {
				fmt.Fprintf(&b, `'$'\x%02x''`, line[i])
			}
		default:
			b.WriteRune(r)
		}
		line = line[size:]
	}
	return b.String()
}
