package input

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"slices"
)

// A Listing reads what outbox parked, find or show has printed with --json, a message at a time. It also
// takes what jq makes of that: several such objects, arrays of messages, or one message after the other.
type Listing struct {
	// Partial reports whether the last page that was read says that another follows.
	Partial bool

	decoder *json.Decoder
	window  io.LimitedReader // bounds what the decoder reads for one message
	most    int
	read    int // messages
	yield   func(Correction, error) bool
}

// NewListing returns a listing whose messages have up to most bytes of JSON each.
func NewListing(in io.Reader, most int) (*Listing, error) {
	r, err := asUTF8(in)
	if err != nil {
		return nil, err
	}
	if head, _ := r.Peek(len(byteOrderMark)); string(head) == byteOrderMark {
		_, _ = r.Discard(len(head)) // cannot fail after Peek
	}
	l := &Listing{window: io.LimitedReader{R: r, N: int64(most)}, most: most}
	l.decoder = json.NewDecoder(&l.window)
	return l, nil
}

// containers names the fields that lead to messages. The last two come from a shop.
var containers = []string{"messages", "outboxes", "result"}

// mostDepth bounds how deep in the text a message may lie.
const mostDepth = 10

var (
	errStopped   = errors.New("the caller has stopped")
	errNoMessage = errors.New("is not a message with an id: give the output of outbox parked --json --payload, and change it with jq's |= or =")
)

// All yields the messages. It ends after an error.
func (l *Listing) All() iter.Seq2[Correction, error] {
	return func(yield func(Correction, error) bool) {
		l.yield = yield
		err := l.document()
		switch {
		case l.window.N == 0 && !errors.Is(err, errStopped):
			err = tooLong(l.most)
		case err == nil, errors.Is(err, errStopped):
			return
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, new(*json.SyntaxError)):
			err = syntax(err)
		}
		yield(Correction{}, Position{"message", l.read + 1}.Wrap(err))
	}
}

func (l *Listing) document() error {
	empty := !l.decoder.More()
	if err := l.values(0); err != nil {
		return err
	}
	if _, err := l.decoder.Token(); !errors.Is(err, io.EOF) {
		return cmp.Or(err, errNoMessage)
	}
	if empty {
		return errors.New("is missing, because the input is empty: check the command that wrote it")
	}
	return nil
}

func (l *Listing) values(depth int) error {
	for l.decoder.More() {
		if err := l.value(depth); err != nil {
			return err
		}
	}
	return nil
}

func (l *Listing) value(depth int) error {
	token, err := l.decoder.Token()
	switch {
	case err != nil:
		return err
	case depth > mostDepth:
		return errNoMessage
	case token == json.Delim('{'):
		return l.object(depth + 1)
	case token != json.Delim('['):
		return errNoMessage
	}
	if err := l.values(depth + 1); err != nil {
		return err
	}
	_, err = l.decoder.Token() // ]
	return err
}

// object reads the rest of a message, or of an object that holds messages.
func (l *Listing) object(depth int) error {
	fields := make(map[string]json.RawMessage)
	container := false
	for l.decoder.More() {
		token, err := l.decoder.Token()
		if err != nil {
			return err
		}
		name, _ := token.(string)
		if slices.Contains(containers, name) {
			container = true
			err = l.value(depth)
		} else {
			var raw json.RawMessage
			err = l.decoder.Decode(&raw)
			fields[name] = raw
		}
		if err != nil {
			return err
		}
	}
	if _, err := l.decoder.Token(); err != nil { // }
		return err
	}
	if next, ok := fields["next_after"]; ok {
		l.Partial = string(next) != "null"
	}
	if container {
		return nil
	}
	return l.message(fields)
}

func (l *Listing) message(fields map[string]json.RawMessage) error {
	c, err := correctionOf(fields)
	if err != nil {
		return err
	}
	l.read++
	l.window.N = int64(l.most)
	if !l.yield(c, nil) {
		return errStopped
	}
	return nil
}
