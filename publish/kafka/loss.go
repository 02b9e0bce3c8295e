package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

// lost reports each of the losses once.
func (m *member) lost(ctx context.Context, losses []receive.Loss) error {
	slices.SortFunc(losses, func(a, b receive.Loss) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Topic, b.Topic))
	})
	for _, l := range slices.CompactFunc(losses, func(a, b receive.Loss) bool { return a.ID == b.ID }) {
		if err := m.memory.Lost(ctx, l); err != nil {
			return fmt.Errorf("report a loss: %w", err)
		}
	}
	return nil
}

func (m *member) shared(p partitionOf) receive.Loss {
	return loss.Shared(p.topic, fmt.Sprintf("group %q", m.group))
}

func (m *member) vanishedEarly(p partitionOf) receive.Loss {
	return loss.VanishedEarly(p.topic, fmt.Sprintf("offset of the group %q", m.group))
}

func (m *member) restored(p partitionOf, offset int64) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("restored %s %x/%d/%d", p.topic, m.topics[p.topic], p.number, offset), Topic: p.topic,
		Reason: fmt.Sprintf("the group %q has acknowledged partition %d up to offset %d, but the database lacks the last of those records, and has no position to go back to. "+
			"If it was restored or has failed over, stop the receivers and reset the group's offsets to before that state", m.group, p.number, offset),
	}
}

func (m *member) vanished(p partitionOf, past receive.Past) receive.Loss {
	return loss.Vanished(p.topic, fmt.Sprintf("offset of the group %q", m.group), past)
}

func (m *member) trimmed(p partitionOf, offset, start int64) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("trimmed %s %x/%d/%d", p.topic, m.topics[p.topic], p.number, offset), Topic: p.topic, Messages: start - offset,
		Reason: fmt.Sprintf("Kafka deleted the offsets %d to %d of partition %d before the group %q had read them: "+
			"keep the topic's retention.ms and retention.bytes above the longest outage", offset, start-1, p.number, m.group),
	}
}

func (m *member) cutBack(p partitionOf, offset int64) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("cut %s %x/%d/%d", p.topic, m.topics[p.topic], p.number, offset), Topic: p.topic,
		Reason: fmt.Sprintf("partition %d ended before offset %d, where the group %q was. Unless the offset was set by hand, Kafka has lost its newest records, "+
			"perhaps unread ones too: use three replicas, min.insync.replicas=2 and no unclean leader election", p.number, offset, m.group),
	}
}

func (m *member) replaced(p partitionOf, earlier topicID) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprintf("replaced %s %x by %x", p.topic, earlier, m.topics[p.topic]), Topic: p.topic,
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
