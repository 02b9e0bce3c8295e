// Package code names the result codes of SQLite that the engine tells apart. They are the same
// in every driver; see https://www.sqlite.org/rescode.html.
package code

// The primary codes.
const (
	OK         = 0
	Error      = 1
	Busy       = 5
	Locked     = 6
	NoMem      = 7
	ReadOnly   = 8
	Interrupt  = 9
	IOErr      = 10
	Full       = 13
	CantOpen   = 14
	Protocol   = 15
	Schema     = 17
	Constraint = 19
)

// The extended codes, whose lowest byte is the primary code.
const (
	ConstraintPrimaryKey = 6<<8 | Constraint
	ConstraintUnique     = 8<<8 | Constraint
	ConstraintRowID      = 10<<8 | Constraint
)
