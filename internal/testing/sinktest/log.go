package sinktest

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// A Log gets a source's log lines if a keeper of positions embeds it. The zero value is ready to use.
type Log struct {
	mu    sync.Mutex
	lines strings.Builder
}

// Logger returns a logger that writes to l.
func (l *Log) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(p)
}

// Logged checks whether the log has a text.
func (l *Log) Logged(tb testing.TB, text string, want bool) {
	tb.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Contains(l.lines.String(), text); got != want {
		tb.Errorf("the log has %q: %v, want %v\n%s", text, got, want, &l.lines)
	}
}
