// Package input reads the JSON messages of outbox enqueue, and the listings and payloads of outbox edit.
// It also decodes the text of a shop file.
//
// encoding.go turns bytes into text, stream.go finds the JSON values in it, and syntax.go explains invalid JSON.
// input.go and parse.go make messages of the values, and listing.go and correction.go make edits.
package input

import (
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/outbox-suite/outbox"
)

// A Message is an object in the input of enqueue.
type Message struct {
	outbox.Message
	At   Position
	Size int // bytes of JSON
}

// Position is the place of an object in the input of enqueue. The zero Position is the start.
type Position struct {
	line, lastLine int
	number         int  // counted from 1
	counted        bool // lines do not tell the objects apart, so errors give the number
}

// From describes the range of positions from first to p.
func (p Position) From(first Position) string {
	if p.counted {
		return fmt.Sprintf("objects %d-%d", max(first.number, 1), p.number)
	}
	return fmt.Sprintf("lines %d-%d", max(first.line, 1), p.lastLine)
}

// Wrap adds the position to err.
func (p Position) Wrap(err error) error {
	if p.counted {
		return fmt.Errorf("line %d, object %d: %w", p.line, p.number, err)
	}
	return fmt.Errorf("line %d: %w", p.line, err)
}

var errStopped = errors.New("the caller has stopped")

// Messages yields the messages in a stream of JSON objects and arrays of objects, each as soon as it
// has ended. An object has up to most bytes. An error names its position, and ends the sequence.
func Messages(in io.Reader, most int) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		r := messages{stream: newStream(in, most), yield: yield}
		err := r.values(r.objectOrArray)
		if err != nil && !errors.Is(err, errStopped) {
			yield(Message{}, r.position().Wrap(err))
		}
	}
}

type messages struct {
	*stream
	last  Position // of the last message
	array bool     // an array has begun
	yield func(Message, error) bool
}

// position returns the position of the object that is being read.
func (r *messages) position() Position {
	p := Position{line: r.firstLine(), lastLine: r.line, number: r.last.number + 1}
	p.counted = r.array || r.last.counted || p.line == r.last.lastLine
	return p
}

func (r *messages) objectOrArray() error {
	if !r.skip('[') {
		return r.object()
	}
	r.array = true
	return r.items(']', r.object)
}

func (r *messages) object() error {
	if c := r.peek(); c != '{' && c != end {
		return r.unexpected("is not a JSON object", "give only objects or arrays of them, without column names, counts or comments")
	}
	text, err := r.value()
	if err != nil {
		return err
	}
	m, err := parse(text)
	if err != nil {
		return err
	}
	r.last = r.position()
	r.last.counted = r.last.counted || r.lineGoesOn()
	r.endMessage()
	if !r.yield(Message{m, r.last, len(text)}, nil) {
		return errStopped
	}
	return nil
}
