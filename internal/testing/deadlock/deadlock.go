// Package deadlock lets a test raise a deadlock on an engine that has none.
package deadlock

import (
	"errors"

	"github.com/outbox-suite/outbox/dialect"
)

// Err is the error that a test returns to raise a deadlock.
var Err = errors.New("deadlock")

// Allow wraps d. The result claims to have many writers, and classifies [Err] as a conflict.
func Allow(d dialect.Dialect) dialect.Dialect { return manyWriters{d} }

type manyWriters struct{ dialect.Dialect }

func (d manyWriters) Capabilities() dialect.Capabilities {
	c := d.Dialect.Capabilities()
	c.SingleWriter = false
	return c
}

func (d manyWriters) Classify(err error) dialect.Class {
	if errors.Is(err, Err) {
		return dialect.Conflict
	}
	return d.Dialect.Classify(err)
}
