package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

// lost reports each of the losses once, the oldest first. A mend may take minutes. The client meanwhile keeps its place in the group.
func (m *member) lost(ctx context.Context, losses []receive.Loss) error {
	slices.SortFunc(losses, func(a, b receive.Loss) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.ID, b.ID), strings.Compare(a.Topic, b.Topic))
	})
	reported := make(map[string]bool)
	for _, l := range losses {
		if reported[l.ID] {
			continue
		}
		reported[l.ID], l.OneTopic = true, true
		if err := m.memory.Lost(ctx, l); err != nil {
			return fmt.Errorf("report a loss: %w", err)
		}
	}
	return nil
}

// time returns a time at or before which every record from the point on was accepted, or zero if that is unknown.
func (at point) time() time.Time {
	if at.newest <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(at.newest)
}

// before returns the beginning of a loss that the consumer may have counted past. It may be zero.
func (s *survey) before(at point) time.Time {
	if t := at.time(); !t.IsZero() && (s.past.CaughtUp.IsZero() || t.Before(s.past.CaughtUp)) {
		return t
	}
	return s.past.CaughtUp
}

// unreadSince returns when a partition's records from a point on began to arrive. It may be zero. The point's own time
// is always early enough, but in a quiet partition it is older than the producer's log.
func (m *member) unreadSince(s *survey, p partitionOf, at point) time.Time {
	switch {
	case m.source.progress.hasPassed(p, at.offset): // the database has gone back
		return cmp.Or(at.time(), s.past.JoinedAt)
	case s.past.CaughtUp.IsZero():
		return at.time()
	default:
		return s.past.CaughtUp
	}
}

func (m *member) shared(s *survey, p partitionOf) receive.Loss {
	l := loss.Shared(p.topic, fmt.Sprintf("group %q", m.group))
	l.Since = s.before(s.positions[p].point)
	return l
}

func (m *member) vanishedEarly(p partitionOf) receive.Loss {
	return loss.VanishedEarly(p.topic, fmt.Sprintf("offset of the group %q", m.group))
}

// restored needs an operator, because nothing shows for sure how far the database has gone back.
func (m *member) restored(s *survey, p partitionOf, offset int64) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("restored %s %x/%d/%d", p.topic, m.topics[p.topic], p.number, offset), Topic: p.topic,
		Since: cmp.Or(s.positions[p].time(), s.past.JoinedAt), Lasting: true,
		Reason: fmt.Sprintf("the group %q has acknowledged partition %d up to offset %d, but the database lacks the last of those records, and has no position to go back to. "+
			"If it was restored or has failed over, the loss may begin as early as the state that it went back to", m.group, p.number, offset),
	}
}

func (m *member) vanished(p partitionOf, past receive.Past) receive.Loss {
	return loss.Vanished(p.topic, fmt.Sprintf("offset of the group %q", m.group), past)
}

const keepLonger = "keep the topic's retention.ms and retention.bytes above the longest outage"

// trimmed is the loss of the records from a point up to the offset start.
func (m *member) trimmed(s *survey, p partitionOf, at point, start int64) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("trimmed %s %x/%d/%d", p.topic, m.topics[p.topic], p.number, at.offset), Topic: p.topic,
		Messages: start - at.offset, Since: m.unreadSince(s, p, at),
		Reason: fmt.Sprintf("Kafka deleted the offsets %d to %d of partition %d before the group %q had read them: %s", at.offset, start-1, p.number, m.group, keepLonger),
	}
}

// joinByTopic returns one loss for each topic, with the reason of its first. So a consumer reads its producers' logs once, and not for each partition.
func joinByTopic(losses []receive.Loss) (joined []receive.Loss) {
	slices.SortFunc(losses, func(a, b receive.Loss) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), a.Since.Compare(b.Since), strings.Compare(a.ID, b.ID))
	})
	for len(losses) > 0 {
		first, n := losses[0], 1
		for ; n < len(losses) && losses[n].Topic == first.Topic; n++ {
			first.Messages += losses[n].Messages
		}
		if n > 1 {
			first.Reason += fmt.Sprintf(". This has happened in %d partitions", n)
		}
		joined, losses = append(joined, first), losses[n:]
	}
	return joined
}

func (m *member) cutBack(s *survey, p partitionOf, at point) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("cut %s %x/%d/%d", p.topic, m.topics[p.topic], p.number, at.offset), Topic: p.topic, Since: s.before(at),
		Reason: fmt.Sprintf("partition %d ended before offset %d, where the group %q was. Unless the offset was set by hand, Kafka has lost its newest records, "+
			"perhaps unread ones too: use three replicas, min.insync.replicas=2 and no unclean leader election", p.number, at.offset, m.group),
	}
}

// replaced is the loss of a topic that was read up to an ack.
func (m *member) replaced(s *survey, p partitionOf, read ack) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("replaced %s %x by %x", p.topic, read.topic, m.topics[p.topic]), Topic: p.topic, Since: s.before(read.point),
		Reason: fmt.Sprintf("the group %q has read another topic of this name, so this one is a copy or was created anew. Unread records that only the other one had are lost. "+
			"Up to the group's offsets, the receiver skips those that are no newer than what it has stored", m.group),
	}
}

func deleted(topic string, id topicID) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("deleted %s %x", topic, id), Topic: topic,
		Reason: "the topic was deleted, and any unread records with it: stop its producers and let the consumer catch up before you delete a topic",
	}
}
