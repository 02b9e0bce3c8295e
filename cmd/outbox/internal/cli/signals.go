package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// SignalError is the cause of a context that a signal ended.
type SignalError struct{ Signal syscall.Signal }

func (i SignalError) Error() string { return "interrupted by signal " + i.Signal.String() }

// signals returns a context that is canceled by the first SIGINT, SIGTERM or SIGHUP. A second
// signal ends the process.
func signals(parent context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	caught := make(chan os.Signal, 2)
	signal.Notify(caught, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	go func() {
		s, ok := <-caught
		if !ok {
			return
		}
		number, _ := s.(syscall.Signal)
		cancel(SignalError{number})
		if _, ok := <-caught; ok {
			os.Exit(ExitSignal + int(number))
		}
	}()
	return ctx, func() {
		signal.Stop(caught)
		close(caught)
		cancel(nil)
	}
}

// IgnoreBrokenPipe makes a write to a closed standard output fail instead of ending the
// process, until restore is called.
func IgnoreBrokenPipe() (restore func()) {
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	return func() { signal.Stop(broken) }
}
