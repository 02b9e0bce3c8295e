package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox"
)

// These are the exit codes that `outbox help` and docs/reference/cli.md document.
const (
	ExitOK           = 0
	ExitFailed       = 1
	ExitUsage        = 2
	ExitFinding      = 3   // a check ran and failed
	exitInconclusive = 4   // a check has no verdict
	ExitSignal       = 128 // plus the signal's number
)

// usageError is a mistake in how the command was called.
type usageError struct{ error }

// Usagef returns an error that ends the command with [ExitUsage].
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// Usage is like [Usagef] for an existing error. It returns nil for nil.
func Usage(err error) error {
	if err == nil {
		return nil
	}
	return usageError{err}
}

// IsUsage reports whether err is a mistake in how the command was called.
func IsUsage(err error) bool { return errors.As(err, new(usageError)) }

func (e usageError) Unwrap() error { return e.error }

var (
	// ErrFinding means that a check failed, and that the command has printed why.
	ErrFinding = errors.New("a check failed")
	// ErrInconclusive means that a check has no verdict, and that the command has printed why.
	ErrInconclusive = errors.New("a check has no verdict")
	// ErrClosed means that nobody reads standard output any more.
	ErrClosed = errors.New("standard output was closed by its reader")
)

// finish prints err and returns the exit code.
func finish(ctx context.Context, p *Process, name string, err error) int {
	if err == nil {
		return ExitOK
	}
	text := strings.TrimPrefix(err.Error(), name+": ") // a package's error may begin with the command's name
	stopped := SignalError{}
	switch {
	case errors.Is(err, ErrFinding):
		return ExitFinding
	case errors.Is(err, ErrInconclusive):
		return exitInconclusive
	case IsUsage(err), errors.Is(err, outbox.ErrInvalid):
		p.Tell("outbox %s: %v\nRun `outbox %s --help` for its flags and an example.\n", name, text, name)
		return ExitUsage
	case errors.As(context.Cause(ctx), &stopped):
		p.Tell("outbox %s: %v%s\n", name, stopped, strings.Replace(": "+text, ": "+stopped.Error(), "", 1))
		return ExitSignal + int(stopped.Signal)
	default:
		p.Tell("outbox %s: %v\n", name, text)
		return ExitFailed
	}
}
