package input

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// asUTF8 returns JSON text as UTF-8. Windows PowerShell writes UTF-16, which asUTF8 detects by a byte
// order mark or by a zero byte in the first character, since JSON begins with ASCII.
func asUTF8(in io.Reader) (*bufio.Reader, error) {
	r := bufio.NewReaderSize(in, 64<<10)
	head, err := r.Peek(4)
	switch {
	case errors.Is(err, io.EOF): // a terminal reports the end only once
		r = bufio.NewReader(bytes.NewReader(head))
	case err != nil:
		return nil, err
	}
	switch {
	case len(head) < 2:
	case len(head) == 4 && (head[0]|head[1] == 0 || head[2]|head[3] == 0):
		return nil, errors.New("the input is UTF-32 or binary: save it as UTF-8")
	case head[1] == 0 || string(head[:2]) == "\xff\xfe":
		r = bufio.NewReader(&utf16Reader{r: r, high: 1})
	case head[0] == 0 || string(head[:2]) == "\xfe\xff":
		r = bufio.NewReader(&utf16Reader{r: r, high: 0})
	}
	return r, nil
}

var errUTF16 = errors.New("is not valid UTF-16: save the input again, as UTF-8")

// utf16Reader converts UTF-16 to UTF-8. It refuses broken characters. The usual decoders
// replace them, which would change payloads and merge keys.
type utf16Reader struct {
	r    *bufio.Reader
	high int // the index of a unit's high byte
	out  bytes.Buffer
	err  error
}

// Read blocks until one character is available, and also converts any further input that has arrived.
func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && u.out.Len() < len(p) && (u.out.Len() == 0 || u.r.Buffered() >= 4) {
		var c rune
		c, u.err = u.char()
		if u.err == nil {
			u.out.WriteRune(c)
		}
	}
	if u.out.Len() == 0 {
		return 0, u.err
	}
	return u.out.Read(p)
}

func (u *utf16Reader) char() (rune, error) {
	c, err := u.unit()
	if err != nil || !utf16.IsSurrogate(c) {
		return c, err
	}
	low, err := u.unit()
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	c = utf16.DecodeRune(c, low)
	if c == utf8.RuneError {
		return 0, errUTF16
	}
	return c, nil
}

func (u *utf16Reader) unit() (rune, error) {
	b, err := u.r.Peek(2)
	switch {
	case len(b) == 1 && errors.Is(err, io.EOF):
		return 0, errUTF16
	case err != nil:
		return 0, err
	}
	c := rune(b[u.high])<<8 | rune(b[1-u.high])
	_, err = u.r.Discard(2)
	return c, err
}
