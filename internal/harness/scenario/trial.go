package scenario

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// A Trial is one run of a scenario. Only the scenario's goroutine may call Fatalf, Must and
// Skip. The other methods are safe for concurrent use. The zero value is ready to use.
type Trial struct {
	// MaxFindings, if positive, is how many findings are kept.
	MaxFindings int
	// Interrupted, if set, reports whether the run was cut short. The interruption itself makes calls
	// fail, so later findings are recorded only as notes.
	Interrupted func() bool

	mu       sync.Mutex
	findings []string
	notes    []string
	skipped  string
	cleanups []func()
}

// Go runs body in a new goroutine, and then the clean-ups. It closes done after both.
func (t *Trial) Go(body func()) (done <-chan struct{}) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer t.RunCleanups()
		defer t.Recover()
		body()
	}()
	return ended
}

// Recover turns a panic into a finding. It must be deferred.
func (t *Trial) Recover() {
	if p := recover(); p != nil {
		buf := make([]byte, 8<<10)
		t.Errorf("panic: %v\n%s", p, buf[:runtime.Stack(buf, false)])
	}
}

// Errorf records a finding, which fails the scenario, and continues.
func (t *Trial) Errorf(format string, args ...any) {
	if t.Interrupted != nil && t.Interrupted() {
		t.Notef("not judged: "+format, args...)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch n := len(t.findings); {
	case t.MaxFindings <= 0 || n < t.MaxFindings:
		t.findings = append(t.findings, fmt.Sprintf(format, args...))
	case n == t.MaxFindings:
		t.findings = append(t.findings, "…")
	}
}

// Fatalf records a finding and ends the scenario.
func (t *Trial) Fatalf(format string, args ...any) {
	t.Errorf(format, args...)
	runtime.Goexit()
}

// Must ends the scenario if a step has failed.
func (t *Trial) Must(err error, step string) {
	if err != nil {
		t.Fatalf("%s: %v", step, err)
	}
}

// Skip ends the scenario as skipped.
func (t *Trial) Skip(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipped = reason
	runtime.Goexit()
}

// Notef adds a measurement or a count to the result.
func (t *Trial) Notef(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notes = append(t.notes, fmt.Sprintf(format, args...))
}

// Cleanup registers f to run after the scenario, in last-in, first-out order.
func (t *Trial) Cleanup(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cleanups = append(t.cleanups, f)
}

// RunCleanups runs all clean-ups, even if one calls Fatalf. Only a trial that does not use Go
// needs to call it.
func (t *Trial) RunCleanups() {
	t.mu.Lock()
	n := len(t.cleanups)
	if n == 0 {
		t.mu.Unlock()
		return
	}
	f := t.cleanups[n-1]
	t.cleanups = t.cleanups[:n-1]
	t.mu.Unlock()
	defer t.RunCleanups()
	f()
}

// Result returns the outcome so far: skipped, failed or passed.
func (t *Trial) Result() Result {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := Result{Status: Passed, Got: strings.Join(t.findings, "\n"), Reason: t.skipped, Notes: slices.Clone(t.notes)}
	switch {
	case r.Reason != "":
		r.Status = Skipped
	case r.Got != "":
		r.Status = Failed
	}
	return r
}
