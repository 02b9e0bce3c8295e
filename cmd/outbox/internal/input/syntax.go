package input

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// This file explains invalid JSON. It quotes none of the text, which may be a payload.

const (
	doubledBackslashes = "backslashes seem to be doubled: export with psql -At instead of COPY, or with mysql --raw"
	noName             = "a field's name in double quotes is missing, or a comma is too many"
	noColon            = "a colon is missing"
)

// causes says why programs and editors write characters where JSON allows none of them.
var causes = []struct{ characters, cause string }{
	{"\x00", ZeroByte},
	{replacement + "\x1f", "it is compressed, or in another encoding: save it as UTF-8"},
	{"\x1b", "it has a terminal's color codes: write it without colors"},
	{byteOrderMark, "it has a byte order mark within a value: save that part without one"},
	{"\u00a0\u2007\u202f\u200b\u3000", "it has a no-break or other special space: use plain spaces"},
	{"“”„‘’«»'", "it has curly or single quotes: use straight double quotes"},
	{"\r\n", "the line ends within a value: check whether it was cut or wrapped, and write a line break as \\n"},
	{"\t", "it has a tab within a string: write it as \\t"},
	{"/#", "it has a comment: remove it"},
	{`\`, doubledBackslashes},
}

// complaints says what the decoder's errors mean, by a part of them. Other parts quote the text.
var complaints = map[string]string{
	"at start of value":   "a value is missing, or is a word that JSON lacks, such as NaN or None",
	"at start of string":  noName,
	"after object name":   noColon,
	"after object value":  "a comma or } is missing",
	"after array element": "a comma or ] is missing",
	"escape sequence":     `a backslash begins no escape: write it as \\`,
	"exceeded max depth":  "it is nested too deeply",
}

// syntax explains the decoder's error for the value that comes next.
func (s *stream) syntax(err *jsontext.SyntacticError) error {
	cause := "a string, number or word is misspelled"
	for complaint, meaning := range complaints {
		if strings.Contains(err.Err.Error(), complaint) {
			cause = meaning
		}
	}
	at := err.ByteOffset
	if cause == complaints["escape sequence"] {
		at++ // the backslash itself is allowed there
	}
	before := s.ahead.Bytes()[:at]
	if bytes.HasSuffix(bytes.TrimRight(before, " "), []byte(`\\"`)) {
		cause += ", and " + doubledBackslashes
	}
	s.take(len(before))
	return s.invalid(cause)
}

// invalid returns the error for a next character that JSON does not allow.
func (s *stream) invalid(cause string) error {
	return s.unexpected(fmt.Sprintf("is not valid JSON at line %d, column %d", s.line, s.column), cause)
}

// unexpected returns an error about the next character. It gives the cause unless it knows a better one.
func (s *stream) unexpected(problem, cause string) error {
	if s.ahead.Len() == 0 {
		return s.ended()
	}
	if !utf8.FullRune(s.ahead.Bytes()) {
		_, _ = io.CopyN(&s.ahead, s.in, utf8.UTFMax-1) // without the rest, it counts as another encoding
	}
	c, _ := utf8.DecodeRune(s.ahead.Bytes())
	for _, known := range causes {
		if strings.ContainsRune(known.characters, c) {
			cause = known.cause
		}
	}
	return fmt.Errorf("%s: %s", problem, cause)
}

// ended returns the error for input that has ended within a value.
func (s *stream) ended() error {
	if errors.Is(s.err, io.EOF) || errors.Is(s.err, io.ErrUnexpectedEOF) {
		return errors.New("is not valid JSON: it ends too early")
	}
	return s.err
}
