package kafka

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/receive"
)

// storing describes a batch that the sink has.
type storing struct {
	began time.Time
	ends  map[partitionOf]point
}

// An overrun is the last report that retention deletes a topic's records while the sink keeps the member waiting.
// It covers the records up to the partitions' ends at that time.
type overrun struct {
	at   time.Time
	ends offsets
}

// newOverruns returns a loss for each topic in which retention has deleted records that the sink does not have, and that no
// report covers. A member that polls finds such a gap by itself. The losses have no count, since the client may have fetched some records.
func (m *member) newOverruns(s *survey, starts, ends offsets) (losses []receive.Loss) {
	batch := m.storing.Load()
	if batch == nil || s.began.Sub(batch.began) < lookEvery {
		return nil
	}
	for p, start := range starts {
		at, last := s.next(p).unread(), m.overruns[p.topic]
		since := m.unreadSince(s, p, at)
		if end, ok := last.ends[p]; ok && end > at.offset {
			at.offset, since = end, last.at
		}
		if max(at.offset, batch.ends[p].offset) >= start {
			continue
		}
		losses = append(losses, receive.Loss{
			ID: fmt.Sprintf("overrun %s %x/%d/%d", p.topic, m.topics[p.topic], p.number, at.offset), Topic: p.topic, Since: since,
			Reason: fmt.Sprintf("Kafka deletes records that the group %q has not stored, because the consumer takes no more", m.group),
			Remedy: "make room in the backlog, and " + keepLonger,
		})
	}
	for _, l := range losses {
		m.overruns[l.Topic] = overrun{s.began, ends}
	}
	return joinByTopic(losses)
}
