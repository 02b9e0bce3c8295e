package storetest

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
)

// A failure is the first error that a test reports.
type failure struct {
	text string
	err  error // set if [Fixture.OK] reported it
	hung bool
}

// try runs test and returns its failure instead of reporting it.
func (f *Fixture) try(test func(*Fixture)) *failure {
	ctx, cancel := context.WithTimeout(f.Context(), await.Patience)
	tb := &trial{TB: f.TB, ctx: ctx}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer func() {
			if p := recover(); p != nil {
				tb.failure = &failure{text: fmt.Sprint("panic: ", p)}
			}
		}()
		test(f.in(tb))
	}()
	<-ended
	if tb.failure != nil {
		tb.failure.hung = ctx.Err() != nil
	}
	cancel()
	for _, cleanup := range slices.Backward(tb.cleanups) {
		cleanup()
	}
	return tb.failure
}

// A trial is a test that ends at its first error and keeps it instead of reporting it.
type trial struct {
	testing.TB
	ctx      context.Context //nolint:containedctx // as in testing.T
	cleanups []func()
	failure  *failure
}

func (t *trial) Context() context.Context          { return t.ctx }
func (t *trial) Cleanup(f func())                  { t.cleanups = append(t.cleanups, f) }
func (t *trial) Helper()                           {}
func (t *trial) Skip(...any)                       { runtime.Goexit() }
func (t *trial) Error(args ...any)                 { t.fail(fmt.Sprint(args...), args) }
func (t *trial) Fatal(args ...any)                 { t.fail(fmt.Sprint(args...), args) }
func (t *trial) Errorf(format string, args ...any) { t.fail(fmt.Sprintf(format, args...), nil) }
func (t *trial) Fatalf(format string, args ...any) { t.fail(fmt.Sprintf(format, args...), nil) }

func (t *trial) fail(text string, args []any) {
	t.failure = &failure{text: text}
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			t.failure.err = err
		}
	}
	runtime.Goexit()
}
