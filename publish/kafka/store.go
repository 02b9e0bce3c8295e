package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/receive"
)

// store stores the records of the placed cursors, and moves their positions. It drops the other records, which come again
// once their cursors are placed. The client meanwhile keeps its place in the group, and follows rebalances.
func (m *member) store(ctx context.Context, fetches kgo.Fetches) error {
	if fetches.NumRecords() == 0 {
		return nil
	}
	if err := m.checkTopics(ctx, fetches); err != nil {
		return err
	}
	deliveries := make([]receive.Delivery, 0, fetches.NumRecords())
	ends := make(map[partitionOf]point)
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		p := partitionOf{f.Topic, f.Partition}
		c := m.cursors[p]
		switch {
		case len(f.Records) == 0:
		case c == nil:
			m.cursors[p] = &cursor{state: assigned}
		case c.state != placed:
			c.leave(adrift)
		default:
			end, ok := ends[p]
			if !ok {
				end = c.point
			}
			ends[p] = end.after(f.Records)
			deliveries = m.source.appendDeliveries(deliveries, f.Records, m.topics[p.topic])
		}
	})
	if len(ends) == 0 {
		return nil
	}
	return m.advance(ctx, deliveries, ends)
}

// advance stores the deliveries between the cursors and the ends, in one transaction with the positions.
func (m *member) advance(ctx context.Context, deliveries []receive.Delivery, ends map[partitionOf]point) error {
	next := make(map[partitionOf]*cursor)
	var moves []position.Move
	for p, end := range ends {
		c := m.cursors[p]
		next[p] = placedAt(end, c.origin, c.trusted)
		moves = append(moves, m.move(p, c.offset, next[p]))
	}
	m.storing.Store(&storing{time.Now(), ends})
	err := m.tracker.Store(ctx, deliveries, moves...)
	m.storing.Store(nil)
	if errors.Is(err, position.ErrElsewhere) {
		for _, c := range m.cursors { // a database that has gone back affects the idle ones too
			c.leave(adrift)
		}
		return nil
	}
	if err != nil {
		return err
	}
	for p, c := range next {
		c.confirmed = time.Now()
		m.cursors[p] = c
	}
	return nil
}

// after returns the point that follows the records. A timestamp in the future counts as the present, so
// that later records are still newer.
func (at point) after(records []*kgo.Record) point {
	now := time.Now().UnixMilli()
	for _, r := range records {
		at.offset, at.epoch = r.Offset+1, r.LeaderEpoch
		if !r.Attrs.IsControl() {
			at.newest = max(at.newest, min(r.Timestamp.UnixMilli(), now))
		}
	}
	return at
}

func (s *Source) appendDeliveries(deliveries []receive.Delivery, records []*kgo.Record, topic topicID) []receive.Delivery {
	for _, r := range records {
		if !r.Attrs.IsControl() {
			deliveries = append(deliveries, s.delivery(r, topic))
		}
	}
	return deliveries
}

// checkTopics fails if records come from another topic than the one that the member began with.
func (m *member) checkTopics(ctx context.Context, fetches kgo.Fetches) error {
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			switch topic.TopicID {
			case m.topics[topic.Topic]:
			case topicID{}: // before Kafka 3.1, a fetch does not tell which topic of that name it has read
				_, err := m.recheck(ctx)
				return err
			default:
				return errTopicsChanged
			}
		}
	}
	return nil
}
