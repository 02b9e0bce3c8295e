package gate

import (
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// AddBacklog records the backlog whose shelf a rule reserves, if any. It lasts until the next Update.
func (s *Set) AddBacklog(r *control.Rule) {
	if r.IsBacklog() {
		s.backlogs[r.Shelf] = dialect.TopicType{Topic: r.Topic, Type: r.Type}
	}
}

// Backlog returns the topic and type on a backlog's shelf. They are empty for the shelf that backlogs share.
func (s *Set) Backlog(shelf int) (b dialect.TopicType, ok bool) {
	b, ok = s.backlogs[shelf]
	return b, ok
}

// ofShelf returns the gate of a backlog's messages. It returns nil for other shelves, and for the one that backlogs share.
func (s *Set) ofShelf(shelf int) *Gate {
	b := s.backlogs[shelf]
	if b.Topic == "" {
		return nil
	}
	return s.Of(b.Topic, b.Type)
}
