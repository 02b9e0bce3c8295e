package sqlstore

import (
	"context"
	"errors"
	"io"
	"net"
)

// ErrTooLarge says that a message exceeds a limit of the server.
var ErrTooLarge = errors.New("too large")

// DialFailed reports whether err is a failure to connect. Nothing was sent then.
func DialFailed(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// Interrupted reports whether err says that a context ended or a connection broke.
func Interrupted(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.As(err, new(net.Error))
}
