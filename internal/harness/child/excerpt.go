package child

import (
	"slices"
	"strings"
	"sync"
)

// kept is how many bytes an excerpt keeps of each end.
const kept = 4 << 10

// An excerpt keeps both ends of a log. A crash states its cause first, and other failures state it last.
type excerpt struct {
	mu   sync.Mutex
	text []byte
	cut  bool
}

// Write implements [io.Writer].
func (e *excerpt) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.text = append(e.text, p...)
	if len(e.text) > 2*kept {
		e.text, e.cut = slices.Delete(e.text, kept, len(e.text)-kept), true
	}
	return len(p), nil
}

func (e *excerpt) String() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	text := string(e.text)
	if e.cut {
		text = text[:kept] + "\n…\n" + text[kept:]
	}
	return strings.TrimSpace(text)
}
