package code

import (
	"testing"

	lib "modernc.org/sqlite/lib"
)

func TestCodesAreSQLites(t *testing.T) {
	for got, want := range map[int]int{
		OK:                   lib.SQLITE_OK,
		Error:                lib.SQLITE_ERROR,
		Busy:                 lib.SQLITE_BUSY,
		Locked:               lib.SQLITE_LOCKED,
		NoMem:                lib.SQLITE_NOMEM,
		ReadOnly:             lib.SQLITE_READONLY,
		Interrupt:            lib.SQLITE_INTERRUPT,
		IOErr:                lib.SQLITE_IOERR,
		Full:                 lib.SQLITE_FULL,
		CantOpen:             lib.SQLITE_CANTOPEN,
		Protocol:             lib.SQLITE_PROTOCOL,
		Schema:               lib.SQLITE_SCHEMA,
		Constraint:           lib.SQLITE_CONSTRAINT,
		ConstraintPrimaryKey: lib.SQLITE_CONSTRAINT_PRIMARYKEY,
		ConstraintUnique:     lib.SQLITE_CONSTRAINT_UNIQUE,
		ConstraintRowID:      lib.SQLITE_CONSTRAINT_ROWID,
	} {
		if got != want {
			t.Errorf("a code is %d, want %d", got, want)
		}
	}
}
