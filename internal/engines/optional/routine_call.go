package optional

import (
	"database/sql"
	"slices"
	"strconv"
	"time"
)

// RoutineCall holds the arguments of the routines that enqueue. A zero value leaves out an optional argument.
type RoutineCall struct {
	Topic, Key, Type sql.Null[string]
	// Payload is NULL if it is nil. It is bound as text unless Bytes is set.
	Payload []byte
	Bytes   bool

	ID, ContentType string
	// Headers is JSON.
	Headers  string
	Delay    time.Duration
	Revision int64
	// Revisions and MaxPayload correspond to Config.Revisions and Limits.Payload.
	Revisions  bool
	MaxPayload int
}

// Argument returns the payload as a string, as bytes or as nil.
func (c RoutineCall) Argument() any {
	switch {
	case c.Payload == nil:
		return nil
	case c.Bytes:
		return c.Payload
	}
	return string(c.Payload)
}

// RoutineOption is an optional argument.
type RoutineOption struct {
	Name, Text string
	// IsJSON reports whether Text is a JSON value, and not a plain string.
	IsJSON bool
}

// Options returns the optional arguments that are set. The delay is in seconds.
func (c RoutineCall) Options() []RoutineOption {
	return slices.DeleteFunc([]RoutineOption{
		{"id", c.ID, false},
		{"headers", c.Headers, true},
		{"content_type", c.ContentType, false},
		{"delay", strconv.FormatFloat(c.Delay.Seconds(), 'f', -1, 64), true},
		{"revision", strconv.FormatInt(c.Revision, 10), true},
		{"revisions", strconv.FormatBool(c.Revisions), true},
		{"max_payload", strconv.Itoa(c.MaxPayload), true},
	}, func(o RoutineOption) bool { return o.Text == "" || o.IsJSON && (o.Text == "0" || o.Text == "false") })
}
