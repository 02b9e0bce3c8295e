package text

import (
	"iter"
	"unicode"
	"unicode/utf8"
)

// A Char is a character in its text. It decides what operators are shown as it is: in a terminal, in a command and on the web page.
type Char struct {
	Rune          rune
	Before, After rune   // 0 at an end
	Bytes         string // differs from Rune if it is not UTF-8
}

// Chars yields the characters of s, each with its offset.
func Chars(s string) iter.Seq2[int, Char] {
	return func(yield func(int, Char) bool) {
		var before rune
		for i, r := range s {
			_, size := utf8.DecodeRuneInString(s[i:])
			c := Char{Rune: r, Before: before, Bytes: s[i : i+size]}
			if rest := s[i+size:]; rest != "" {
				c.After, _ = utf8.DecodeRuneInString(rest)
			}
			if !yield(i, c) {
				return
			}
			before = r
		}
	}
}

// Plain reports whether c can be read and copied wherever it stands.
func (c Char) Plain() bool {
	if c.Rune < utf8.RuneSelf {
		return unicode.IsPrint(c.Rune)
	}
	return c.Rune != utf8.RuneError && unicode.IsPrint(c.Rune) && !unicode.In(c.Rune, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// Misleads reports whether c is neither plain nor ordinary where it stands. It could control a terminal, or make two names look alike.
func (c Char) Misleads() bool {
	switch {
	case c.Plain():
		return false
	case c.IsSpace(): // it could pass for the space of ASCII
		return c.Stray() || isASCIIWord(c.Before) && isASCIIWord(c.After)
	case unicode.Is(unicode.Join_Control, c.Rune): // they shape Persian and Indic words, and emoji
		return c.After == 0 || c.Before < utf8.RuneSelf || !unicode.In(c.Before, unicode.Arabic, unicode.Syriac, unicode.M, unicode.So, unicode.Sk)
	case unicode.Is(unicode.Variation_Selector, c.Rune):
		return c.Before < utf8.RuneSelf && c.After != '\u20e3' // or on a keycap
	}
	return c.Bytes != string(utf8.RuneError)
}

// IsSpace reports whether c is a space of any width.
func (c Char) IsSpace() bool { return unicode.Is(unicode.Zs, c.Rune) }

// Stray reports whether c stands at an end, or beside a space.
func (c Char) Stray() bool { return isBlank(c.Before) || isBlank(c.After) }

func isBlank(r rune) bool { return r == 0 || unicode.Is(unicode.Zs, r) }

func isASCIIWord(r rune) bool {
	return r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r))
}
