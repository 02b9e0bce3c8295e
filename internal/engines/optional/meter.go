package optional

import (
	"errors"
)

// Unit describes what [Builtin.Reads] counts.
type Unit struct {
	// Name is a plural, such as "pages".
	Name string
	// LiveOnly reports whether the count leaves out the deleted rows that a scan crosses.
	LiveOnly bool
}

// ErrCounterReset means that the server reset its counter during a call. Another try may succeed.
var ErrCounterReset = errors.New("the server reset its counter")
