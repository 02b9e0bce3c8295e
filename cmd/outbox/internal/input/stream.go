package input

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// A stream reads JSON values of bounded size, and counts lines. Package json finds the end of each value.
// The stream steps over what lies between them, so that a list of any length takes no memory.
// It waits for no more input than the current value needs.
type stream struct {
	in    io.Reader
	ahead bytes.Buffer // read from in, but not yet taken
	err   error        // why in has ended

	line, column int  // of the next character
	afterCR      bool // the last character was a carriage return

	most  int // the limit for the values of one message, in bytes
	used  int // by the current message
	begin int // the line of its first value, or 0
}

func newStream(in io.Reader, most int) *stream {
	return &stream{in: asUTF8(bufio.NewReaderSize(in, 64<<10)), most: most, line: 1, column: 1}
}

// end is what peek returns at the end of the input, or after an error.
const end rune = -1

// peek skips blanks and returns the next character.
func (s *stream) peek() rune {
	for {
		for !utf8.FullRune(s.ahead.Bytes()) && s.err == nil {
			s.ahead.Grow(bytes.MinRead)
			free := s.ahead.AvailableBuffer()[:bytes.MinRead]
			var n int
			n, s.err = s.in.Read(free)
			s.ahead.Write(free[:n])
		}
		c, size := utf8.DecodeRune(s.ahead.Bytes())
		switch {
		case size == 0:
			return end
		case !isBlank(c):
			return c
		}
		s.take(size)
	}
}

// isBlank reports whether c may stand between values. Joined files have a byte order mark each,
// the copy command of Windows adds Ctrl-Z, and jq --seq writes record separators.
func isBlank(c rune) bool { return unicode.IsSpace(c) || c == '\ufeff' || c == '\x1a' || c == '\x1e' }

// take moves past n bytes that have been read.
func (s *stream) take(n int) {
	for _, c := range s.ahead.Next(n) {
		switch {
		case c == '\n' && s.afterCR:
		case c == '\n' || c == '\r':
			s.line, s.column = s.line+1, 1
		case utf8.RuneStart(c):
			s.column++
		}
		s.afterCR = c == '\r'
	}
}

// skip takes the next character if it is c, and reports whether it was.
func (s *stream) skip(c byte) bool {
	found := s.peek() == rune(c)
	if found {
		s.take(1)
	}
	return found
}

// lineGoesOn reports whether more of the current line has arrived.
func (s *stream) lineGoesOn() bool {
	rest := bytes.TrimLeft(s.ahead.Bytes(), " \t")
	return len(rest) > 0 && rest[0] != '\n' && rest[0] != '\r'
}

// values calls read for each value up to the end of the input.
func (s *stream) values(read func() error) error {
	for s.peek() != end {
		if err := read(); err != nil {
			return err
		}
	}
	if errors.Is(s.err, io.EOF) {
		return nil
	}
	return s.err
}

// items calls read for each item of an array or object that has been opened, and takes its closing bracket.
func (s *stream) items(closing byte, read func() error) error {
	for first := true; !s.skip(closing); first = false {
		if !first && !s.skip(',') {
			return s.invalid(fmt.Sprintf("a comma or %c is missing", closing))
		}
		if s.peek() == rune(closing) {
			return s.invalid("nothing follows the last comma")
		}
		if err := read(); err != nil {
			return err
		}
	}
	return nil
}

// value returns the next value, byte for byte.
func (s *stream) value() (json.RawMessage, error) {
	if s.peek() == end {
		return nil, s.ended()
	}
	s.begin = s.firstLine()
	room := s.most - s.used
	all := io.MultiReader(bytes.NewReader(s.ahead.Bytes()), io.TeeReader(s.in, &s.ahead))
	text, err := jsontext.NewDecoder(io.LimitReader(all, int64(room)+1), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)).ReadValue()
	if wrong, ok := errors.AsType[*jsontext.SyntacticError](err); ok && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, s.syntax(wrong)
	}
	switch {
	case len(text) > room, err != nil && s.ahead.Len() > room:
		return nil, fmt.Errorf("has more than %d bytes: split the message, send a reference, or raise --max-payload", s.most)
	case err != nil:
		s.err = err
		return nil, s.ended()
	case !utf8.Valid(text):
		return nil, errors.New("is not valid UTF-8: save the input as UTF-8, and give bytes as data_base64")
	}
	s.used += len(text)
	s.take(len(text))
	return json.RawMessage(text.Clone()), nil
}

// firstLine returns the line in which the current message begins.
func (s *stream) firstLine() int { return cmp.Or(s.begin, s.line) }

// endMessage says that the values that follow belong to another message.
func (s *stream) endMessage() { s.used, s.begin = 0, 0 }
