package main

import (
	"fmt"
	"io"
	"sync"
)

// progressLine is a terminal line that is updated in place. It is safe for concurrent use.
// Without a writer it does nothing.
type progressLine struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *progressLine) show(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.w != nil {
		_, _ = fmt.Fprintf(l.w, clearLine+format, args...)
	}
}

func (l *progressLine) clear() { l.show("") }

const clearLine = "\r\x1b[K"
