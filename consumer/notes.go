package consumer

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// notes remembers a little about each type, so that the log names a repeated event once a minute.
type notes struct {
	log *slog.Logger

	mu     sync.Mutex
	byType map[string]*note
}

type note struct {
	first, logged time.Time
	count         int
}

// maxNotes bounds the memory, since senders choose the types. Further types share one note.
const maxNotes = 1000

// ensure returns the note of a type, and creates it if it is missing. The caller holds the lock.
func (n *notes) ensure(messageType string) *note {
	if n.byType == nil {
		n.byType = make(map[string]*note)
	}
	if n.byType[messageType] == nil && len(n.byType) >= maxNotes {
		messageType = ""
	}
	if n.byType[messageType] == nil {
		n.byType[messageType] = &note{first: time.Now()}
	}
	return n.byType[messageType]
}

// startWait starts this instance's wait for a type's handler, unless it has begun. It returns how long it has lasted.
func (n *notes) startWait(messageType string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(n.ensure(messageType).first)
}

// add counts an event of m's type. It logs the first, and then one a minute.
func (n *notes) add(ctx context.Context, line string, m *relay.Message, more ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	entry := n.ensure(m.Type)
	entry.count++
	if time.Since(entry.logged) >= time.Minute {
		entry.logged = time.Now()
		args := []any{"id", m.ID, "topic", m.Topic, "type", m.Type, "total", entry.count}
		n.log.WarnContext(ctx, line, append(args, more...)...)
	}
}
