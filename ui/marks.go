package ui

import (
	"cmp"
	"fmt"
	"html/template"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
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
	var before, after rune // 0 at an end
	for i, r := range s {
		_, size := utf8.DecodeRuneInString(s[i:])
		if after, size = utf8.DecodeRuneInString(s[i+size:]); size == 0 {
			after = 0
		}
		switch {
		case unicode.Is(unicode.Zs, r):
			yield(r, st.lookOfSpace(before, r, after))
		case r == markStart && leadingMark.MatchString(s[i:]), !st.shows(before, r, after, rightToLeft):
			yield(r, marked)
		default:
			yield(r, asItIs)
		}
		before = r
	}
}

// shows reports whether r is visible, or is ordinary where it stands.
func (st style) shows(before, r, after rune, rightToLeft bool) bool {
	switch {
	case r == '\n', r == '\t':
		return st == asBlock
	case unicode.Is(unicode.Join_Control, r): // they shape Persian and Indic words, and emoji
		return after != 0 && before >= utf8.RuneSelf && unicode.In(before, unicode.Arabic, unicode.Syriac, unicode.M, unicode.So, unicode.Sk)
	case r == '\u200e', r == '\u200f', r == '\u061c': // these only place punctuation
		return rightToLeft && st != asName
	case unicode.Is(unicode.Variation_Selector, r):
		return before >= utf8.RuneSelf || after == '\u20e3' // or on a keycap
	}
	return unicode.IsPrint(r) && !unicode.Is(unicode.Other_Default_Ignorable_Code_Point, r)
}

func (st style) lookOfSpace(before, r, after rune) look {
	isBlank := func(r rune) bool { return r == 0 || unicode.Is(unicode.Zs, r) }
	isPlain := func(r rune) bool { return r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r)) }
	collapses := isBlank(before) || isBlank(after)
	switch {
	case st == asBlock, r == ' ' && !collapses:
		return asItIs
	case st == asName && (collapses || isPlain(before) && isPlain(after)):
		return marked
	case st == asName, r == ' ' && before != 0 && after != 0:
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
