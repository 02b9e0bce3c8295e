// Package input reads the JSON messages of outbox enqueue, and the listings and payloads of outbox edit.
package input

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode"
)

// Position is a place in the input of enqueue.
type Position struct {
	unit   string // "line", or "object" where lines do not separate messages
	Number int    // counted from 1
}

// From describes the range of positions from first to p.
func (p Position) From(first int) string { return fmt.Sprintf("%ss %d-%d", p.unit, first, p.Number) }

// Wrap adds the position to err.
func (p Position) Wrap(err error) error { return fmt.Errorf("%s %d: %w", p.unit, p.Number, err) }

// Reader splits JSON text into messages of bounded size.
type Reader interface {
	// Next returns the next message's text, valid until the next call, or io.EOF.
	Next() ([]byte, Position, error)
}

// New detects the format from the start of the text: an array, indented objects, or one
// object per line. It returns io.EOF for blank text.
func New(in io.Reader, most int) (Reader, error) {
	r, err := asUTF8(in)
	if err != nil {
		return nil, err
	}
	blank := 0
	for {
		c, _, err := r.ReadRune()
		if err != nil {
			return nil, Position{"line", blank + 1}.Wrap(err)
		}
		if c == '\n' {
			blank++
		}
		if !unicode.IsSpace(c) && c != '\ufeff' {
			break
		}
	}
	_ = r.UnreadRune()   // cannot fail after ReadRune
	head, _ := r.Peek(2) // a single byte is refused later
	if array := head[0] == '['; array || string(head) == "{\n" || string(head) == "{\r" {
		o := &objects{array: array, most: most, window: io.LimitedReader{R: r}}
		o.decoder = json.NewDecoder(&o.window)
		return o, nil
	}
	return &lines{r: r, most: most, number: blank}, nil
}

func tooLong(most int) error {
	return fmt.Errorf("has more than %d bytes: split the message, send a reference, or raise --max-payload", most)
}

// lines reads one message per line.
type lines struct {
	r      *bufio.Reader
	most   int
	number int // the number of the line last read
	buf    []byte
}

func (l *lines) Next() ([]byte, Position, error) {
	for {
		l.number++
		line, err := l.read()
		// Concatenated files have a byte order mark each.
		line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("\ufeff")))
		if err != nil || len(line) > 0 {
			return line, Position{"line", l.number}, err
		}
	}
}

func (l *lines) read() ([]byte, error) {
	l.buf = l.buf[:0]
	for {
		part, err := l.r.ReadSlice('\n')
		if len(l.buf)+len(part) > l.most {
			return nil, tooLong(l.most)
		}
		l.buf = append(l.buf, part...)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF) && len(l.buf) > 0:
			return l.buf, nil
		default:
			return l.buf, err
		}
	}
}

// objects reads the elements of an array, or objects that follow each other.
type objects struct {
	decoder *json.Decoder
	window  io.LimitedReader // bounds what the decoder reads for one message
	array   bool
	most    int
	number  int // the number of the object last read
}

func (o *objects) Next() ([]byte, Position, error) {
	o.number++
	o.window.N = int64(o.most)
	text, err := o.read()
	switch {
	case len(text) > o.most, err != nil && o.window.N == 0:
		err = tooLong(o.most)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, new(*json.SyntaxError)):
		err = syntax(err)
	}
	return text, Position{"object", o.number}, err
}

// readPastArray returns io.EOF if nothing follows the array, and another error otherwise.
func (o *objects) readPastArray() error {
	if _, err := o.decoder.Token(); err != nil {
		return err
	}
	return errors.New("follows the end of the array: give one array, or one object per line")
}

func (o *objects) read() (text json.RawMessage, err error) {
	if o.array && o.number == 1 {
		if _, err := o.decoder.Token(); err != nil { // [
			return nil, err
		}
	}
	if !o.array || o.decoder.More() {
		err = o.decoder.Decode(&text)
	} else {
		_, err = o.decoder.Token() // ]
		if err == nil {
			return nil, o.readPastArray()
		}
	}
	if o.array && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return text, err
}
