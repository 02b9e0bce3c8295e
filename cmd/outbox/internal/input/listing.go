package input

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
)

// A Listing reads what outbox parked, find or show has printed with --json, a message at a time. It also
// takes what jq makes of that: several such objects, arrays of messages, or one message after the other.
type Listing struct {
	// Partial reports whether the last page that was read says that another follows.
	Partial bool

	in    *stream
	read  int // messages
	yield func(Correction, error) bool
}

// NewListing returns a listing whose messages have up to most bytes of JSON each.
func NewListing(in io.Reader, most int) (*Listing, error) {
	s := newStream(in, most)
	switch {
	case s.peek() != end:
		return &Listing{in: s}, nil
	case errors.Is(s.err, io.EOF):
		return nil, errors.New("the input is empty: check the command that wrote it")
	}
	return nil, s.err
}

// containers names the fields that lead to messages. The last two come from a shop.
var containers = []string{"messages", "outboxes", "result"}

// mostDepth bounds how deep in the text a message may lie.
const mostDepth = 10

const (
	noMessage       = "is not a message with an id"
	noMessageRemedy = "give the output of outbox parked --json --payload, and change it with jq's |= or ="
)

// All yields the messages. It ends after an error.
func (l *Listing) All() iter.Seq2[Correction, error] {
	return func(yield func(Correction, error) bool) {
		l.yield = yield
		err := l.in.values(func() error { return l.value(0) })
		if err != nil && !errors.Is(err, errStopped) {
			yield(Correction{}, fmt.Errorf("line %d, message %d: %w", l.in.firstLine(), l.read+1, err))
		}
	}
}

func (l *Listing) value(depth int) error {
	l.in.endMessage()
	switch {
	case depth > mostDepth:
	case l.in.skip('{'):
		l.in.begin = l.in.line
		return l.object(depth + 1)
	case l.in.skip('['):
		return l.in.items(']', func() error { return l.value(depth + 1) })
	}
	return l.in.unexpected(noMessage, noMessageRemedy)
}

// object reads the rest of a message, or of an object that holds messages.
func (l *Listing) object(depth int) error {
	fields := make(map[string]json.RawMessage)
	container := false
	err := l.in.items('}', func() error {
		name, err := l.name()
		switch {
		case err != nil:
			return err
		case fields[name] != nil:
			return fmt.Errorf("field %s is given twice", quoted(name))
		case slices.Contains(containers, name) && l.in.peek() != 'n': // null holds nothing
			container = true
			clear(fields) // only a message's fields are bounded together
			return l.value(depth)
		}
		fields[name], err = l.in.value()
		if name == "next_after" {
			l.Partial = !isNull(fields[name])
		}
		return err
	})
	if err != nil || container {
		return err
	}
	return l.message(fields)
}

// name reads a field's name and its colon.
func (l *Listing) name() (string, error) {
	if l.in.peek() != '"' {
		return "", l.in.invalid(noName)
	}
	raw, err := l.in.value()
	if err != nil {
		return "", err
	}
	if !l.in.skip(':') {
		return "", l.in.invalid(noColon)
	}
	return text("a field's name", raw)
}

func (l *Listing) message(fields map[string]json.RawMessage) error {
	c, err := correctionOf(fields)
	if err != nil {
		return err
	}
	l.read++
	l.in.endMessage()
	if !l.yield(c, nil) {
		return errStopped
	}
	return nil
}
