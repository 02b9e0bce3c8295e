package main

import (
	"fmt"
	"io"
	"sync"
)

// A progressLine is a terminal line that is updated in place. It is safe for concurrent use.
// The zero value shows nothing.
type progressLine struct {
	mu sync.Mutex
	w  io.Writer
}

// progress returns a line on standard error, which shows nothing unless that is a terminal.
func (p *process) progress() *progressLine {
	if isTerminal(p.stderr) {
		return &progressLine{w: p.stderr}
	}
	return new(progressLine)
}

// visible reports whether anyone sees the line.
func (l *progressLine) visible() bool { return l.w != nil }

// show replaces the line's text.
func (l *progressLine) show(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.visible() {
		_, _ = fmt.Fprintf(l.w, "\r\x1b[K"+format, args...)
	}
}

// clear erases the line.
func (l *progressLine) clear() { l.show("") }
