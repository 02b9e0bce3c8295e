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

// mostNotes bounds the memory, since senders choose the types. Further types share one note.
const mostNotes = 1000

// of returns the note of a type. The caller holds the lock.
func (n *notes) of(messageType string) *note {
	if n.byType == nil {
		n.byType = make(map[string]*note)
	}
	if n.byType[messageType] == nil && len(n.byType) >= mostNotes {
		messageType = ""
	}
	if n.byType[messageType] == nil {
		n.byType[messageType] = &note{first: time.Now()}
	}
	return n.byType[messageType]
}

// since returns the time since the first call for a type.
func (n *notes) since(messageType string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(n.of(messageType).first)
}

// add counts an event of m's type. It logs the first, and then one a minute.
func (n *notes) add(ctx context.Context, line string, m *relay.Message) {
	n.mu.Lock()
	defer n.mu.Unlock()
	of := n.of(m.Type)
	if of.count++; time.Since(of.logged) >= time.Minute {
		of.logged = time.Now()
		n.log.WarnContext(ctx, line, "id", m.ID, "topic", m.Topic, "type", m.Type, "total", of.count)
	}
}
