package ui

import (
	"cmp"
	"fmt"
	"html/template"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// A mark such as ‹CR› or ‹U+202E› stands for a character that would mislead if it were shown as it is. Every
// field of a form takes marks, so an operator can search for what the page shows.

const (
	markStart   = '‹'
	markPattern = `‹(SPACE|TAB|CR|LF|U\+[0-9A-F]{4,6})›`
)

var (
	anyMark     = regexp.MustCompile(markPattern)
	leadingMark = regexp.MustCompile("^" + markPattern)
	markNames   = map[rune]string{' ': "SPACE", '\t': "TAB", '\r': "CR", '\n': "LF"}
)

func markOf(r rune) string { return "‹" + cmp.Or(markNames[r], fmt.Sprintf("U+%04X", r)) + "›" }

// unmarked replaces each mark with its character.
func unmarked(s string) string {
	return anyMark.ReplaceAllStringFunc(s, func(mark string) string {
		for r := range markNames {
			if mark == markOf(r) {
				return string(r)
			}
		}
		n, _ := strconv.ParseInt(strings.Trim(mark, "‹U+›"), 16, 32) // the pattern has checked it
		return string(rune(n))
	})
}

// protected marks only what [unmarked] would change.
func protected(s string) string {
	return anyMark.ReplaceAllStringFunc(s, func(mark string) string {
		return markOf(markStart) + strings.TrimPrefix(mark, string(markStart))
	})
}

// A style says what a text is, and so what could mislead in it.
type style int

const (
	asName  style = iota // a key, topic or type, which must never look like another
	asProse              // one line, such as an error
	asBlock              // the content of a pre element
)

// A look is how a character is shown.
type look int

const (
	asItIs look = iota
	shaded      // a space that is kept, on a background
	marked
)

// looks yields each character of s with its look.
func (st style) looks(s string, yield func(rune, look)) {
	rightToLeft := strings.ContainsFunc(s, func(r rune) bool {
		return unicode.In(r, unicode.Arabic, unicode.Hebrew, unicode.Syriac, unicode.Thaana) && unicode.IsLetter(r)
	})
	for i, c := range text.Chars(s) {
		switch {
		case c.IsSpace():
			yield(c.Rune, st.lookOfSpace(c))
		case c.Rune == markStart && leadingMark.MatchString(s[i:]), !st.shows(c, rightToLeft):
			yield(c.Rune, marked)
		default:
			yield(c.Rune, asItIs)
		}
	}
}

// shows reports whether c is visible, or is ordinary where it stands.
func (st style) shows(c text.Char, rightToLeft bool) bool {
	switch c.Rune {
	case '\n', '\t':
		return st == asBlock
	case '\u200e', '\u200f', '\u061c': // these only place punctuation
		return rightToLeft && st != asName
	}
	return !c.Misleads() || c.Rune == unicode.ReplacementChar
}

func (st style) lookOfSpace(c text.Char) look {
	switch {
	case st == asBlock, c.Rune == ' ' && !c.Stray():
		return asItIs
	case st == asName && (c.Stray() || c.Misleads()):
		return marked
	case st == asName, c.Rune == ' ' && c.Before != 0 && c.After != 0:
		return shaded
	}
	return asItIs
}

func (st style) html(s string) template.HTML {
	var b strings.Builder
	st.looks(s, func(r rune, l look) {
		switch l {
		case marked:
			b.WriteString(`<span class="mark">` + markOf(r) + `</span>`)
		case shaded:
			fmt.Fprintf(&b, `<span class="space" title="%U">%c</span>`, r, r)
		case asItIs:
			b.WriteString(template.HTMLEscapeString(string(r)))
		}
	})
	return template.HTML(b.String()) //nolint:gosec // the text is escaped
}

// exact formats a key, a topic, a type or a header.
func exact(s string) template.HTML { return asName.html(s) }

// visible formats any other line of text.
func visible(s string) template.HTML { return asProse.html(s) }

// lines formats a payload. It keeps line breaks and tabs.
func lines(s string) template.HTML { return asBlock.html(s) }

// spelled returns the value of an input that a browser sends back unchanged.
func spelled(s string) string {
	var b strings.Builder
	asName.looks(s, func(r rune, l look) {
		if l == marked {
			b.WriteString(markOf(r))
		} else {
			b.WriteRune(r)
		}
	})
	return b.String()
}
