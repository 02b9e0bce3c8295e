package cli

import (
	"fmt"
	"io"
	"sync"
)

// A ProgressLine is a terminal line that is updated in place. It is safe for concurrent use.
// The zero value shows nothing.
type ProgressLine struct {
	mu sync.Mutex
	w  io.Writer
}

// Progress returns a line on standard error, which shows nothing unless that is a terminal.
func (p *Process) Progress() *ProgressLine {
	if IsTerminal(p.Stderr) {
		return &ProgressLine{w: p.Stderr}
	}
	return new(ProgressLine)
}

// Visible reports whether anyone sees the line.
func (l *ProgressLine) Visible() bool { return l.w != nil }

// Show replaces the line's text.
func (l *ProgressLine) Show(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Visible() {
		_, _ = fmt.Fprintf(l.w, "\r\x1b[K"+format, args...)
	}
}

// Clear erases the line.
func (l *ProgressLine) Clear() { l.Show("") }
