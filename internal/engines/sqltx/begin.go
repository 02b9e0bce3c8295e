package sqltx

import (
	"context"
	"database/sql"
	"unsafe"

	"github.com/outbox-suite/outbox/dialect"
)

// A BeginID identifies a function that begins transactions. Copies of a function value have the same one. Two closures
// that capture variables, or two method values, differ even if they have the same code.
type BeginID struct{ closure unsafe.Pointer }

// IDOfBegin returns the identity of begin.
func IDOfBegin[Tx any](begin func(context.Context, *sql.DB, *sql.TxOptions) (Tx, dialect.Tx, error)) BeginID {
	// A function value points to its closure. Package reflect shows only the address of the code.
	return BeginID{*(*unsafe.Pointer)(unsafe.Pointer(&begin))} //nolint:gosec // it is only compared
}

// plain changes only while packages are initialized.
var plain = map[BeginID]bool{}

// MarkPlain notes that the function prepares nothing for a particular message, and returns id.
// Call it only in the declaration of a package's variable.
func (id BeginID) MarkPlain() BeginID {
	plain[id] = true
	return id
}

// Plain reports whether [BeginID.MarkPlain] was called.
func (id BeginID) Plain() bool { return plain[id] }

// A SetupError says that a function can never begin a transaction with this pool and these options.
// Its text names no server or user, so a readiness probe may show it.
type SetupError struct{ Err error }

func (e SetupError) Error() string { return e.Err.Error() }
func (e SetupError) Unwrap() error { return e.Err }
