package subscription

import (
	"cmp"
	"fmt"
	"math/rand/v2"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
)

// Each topic has its own position. So a topic that is added gets its earlier messages, and an instance that
// lacks it cannot skip them.

// A mark is a topic's position. All of the topic's rows up to Place are stored, and some up to top.
type mark struct {
	generation int
	donelog.Place
	top int64
}

// offset returns the mark as a position's offset. If rows above the position are stored, the offset is unique. A batch
// then fails if the database has lost the one before, whatever other instances have stored since.
func (m mark) offset() string {
	offset := fmt.Sprintf(position.SubscribedForm, m.Pos, m.At, m.generation)
	if m.top > m.Pos {
		offset += fmt.Sprintf(" to %d #%08x", m.top, rand.Uint32())
	}
	return offset
}

func (m mark) compare(other mark) int {
	return cmp.Or(cmp.Compare(m.generation, other.generation), cmp.Compare(m.Pos, other.Pos), cmp.Compare(m.top, other.top))
}

// A note is what all of a source's positions know besides their marks. Its times are Unix microseconds by the producer's clock.
type note struct {
	start     int64 // 0 for the oldest message
	unkept    int64 // the last [donelog.Feed.Unkept] that needs no report
	milestone donelog.Milestone
}

const noteForm = "start %d, unkept %d, milestone %d at %d"

func (n note) String() string {
	return fmt.Sprintf(noteForm, n.start, n.unkept, n.milestone.Pos, n.milestone.At)
}

// parse reads a stored position.
func parse(p position.Position) (m mark, n note, _ error) {
	const required = 3
	fields, _ := fmt.Sscanf(p.Offset, position.SubscribedForm+" to %d", &m.Pos, &m.At, &m.generation, &m.top)
	m.top = max(m.top, m.Pos)
	if _, err := fmt.Sscanf(p.Note, noteForm, &n.start, &n.unkept, &n.milestone.Pos, &n.milestone.At); err != nil || fields < required {
		return m, n, fmt.Errorf("the position of the topic %q in the consumer's table of controls is damaged: delete that row, and the topic is read again", p.Topic)
	}
	return m, n, nil
}

// A topic is a topic's position as the consumer's database has it.
type topic struct {
	name   string
	key    position.Key
	offset string // empty if there is no position yet
	mark
}
