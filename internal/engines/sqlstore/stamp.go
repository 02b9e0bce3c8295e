package sqlstore

import (
	"slices"
	"sync/atomic"

	"github.com/outbox-suite/outbox/dialect"
)

// Stamps implements [dialect.Controller.Stamp]. The zero value expects the table PREFIX_control to exist.
type Stamps struct {
	absent atomic.Bool
	last   atomic.Pointer[int64]
}

// Stamp implements [dialect.Controller].
func (s *Stamps) Stamp() (sum int64, ok bool) {
	if last := s.last.Load(); last != nil {
		return *last, true
	}
	return 0, false
}

// Inspected takes the schema's version from Inspect. If that has the table, the next poll tries to read it.
func (s *Stamps) Inspected(version int) { s.absent.Store(version < Controlled) }

// Stamped runs a poll. If stamped is true, the poll's statement adds a row whose lane is -1 and whose epoch is the
// stamp. After an error that missing accepts, polls go without that row until the next call of Inspected.
func (s *Stamps) Stamped(missing func(error) bool, poll func(stamped bool) ([]dialect.Candidate, error)) ([]dialect.Candidate, error) {
	if !s.absent.Load() {
		if list, err := poll(true); err == nil || !missing(err) {
			return slices.DeleteFunc(list, s.take), err
		}
	}
	list, err := poll(false)
	if err == nil {
		s.absent.Store(true)
		s.last.Store(nil)
	}
	return list, err
}

// take keeps the stamp, and reports whether c is the row that has it.
func (s *Stamps) take(c dialect.Candidate) bool {
	if c.Lane < 0 {
		s.last.Store(new(c.Epoch))
	}
	return c.Lane < 0
}
