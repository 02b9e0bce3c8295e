package kafka

import (
	"context"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type partitionOf struct {
	topic  string
	number int32
}

// offsets holds an offset for each partition.
type offsets map[partitionOf]int64

// times holds a timestamp for each partition, in Unix milliseconds.
type times map[partitionOf]int64

// The timestamps that ask a broker for the ends of a partition.
const (
	oldest = -2
	newest = -1
)

// each returns the same timestamp for each of the partitions.
func each[V any](partitions map[partitionOf]V, timestamp int64) times {
	all := make(times, len(partitions))
	for p := range partitions {
		all[p] = timestamp
	}
	return all
}

// A position is where a partition is read next. The offset is negative if the group has none.
type position struct {
	offset int64
	mark
}

type positions map[partitionOf]position

// positionsOf returns the positions in an answer, except those with an error.
func positionsOf(answer *kmsg.OffsetFetchResponse) positions {
	found := make(positions)
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode == 0 {
				found[partitionOf{topic.Topic, p.Partition}] = position{p.Offset, parseMark(p.Metadata)}
			}
		}
	}
	return found
}

// committed returns the group's position in each partition.
func (m *member) committed(ctx context.Context, l layout) (positions, error) {
	request, found := kmsg.NewPtrOffsetFetchRequest(), make(positions)
	request.Group = m.group
	for topic, partitions := range l.partitions {
		request.Topics = append(request.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: partitions})
		for _, number := range partitions {
			found[partitionOf{topic, number}] = position{offset: -1}
		}
	}
	answer, err := request.RequestWith(ctx, m.kafka)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil && !is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	maps.Copy(found, positionsOf(answer))
	return found, nil
}

// since returns each partition's first offset from its time on, or its end if no record is that new.
// The time 0 stands for the beginning.
func (m *member) since(ctx context.Context, from times) (offsets, error) {
	ends, err := m.list(ctx, each(from, newest)) // first, so that a record that arrives meanwhile is not skipped
	if err != nil {
		return nil, err
	}
	from = maps.Clone(from)
	for p, t := range from {
		if t <= 0 {
			from[p] = oldest
		}
	}
	found, err := m.list(ctx, from)
	for p, offset := range found {
		if offset < 0 {
			found[p] = ends[p]
		}
	}
	return found, err
}

// list returns the offsets for the timestamps, as a reader of committed records sees them.
func (m *member) list(ctx context.Context, timestamps times) (offsets, error) {
	found := make(offsets)
	if len(timestamps) == 0 {
		return found, nil
	}
	byTopic := make(map[string][]kmsg.ListOffsetsRequestTopicPartition)
	for p, timestamp := range timestamps {
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition, asked.Timestamp = p.number, timestamp
		byTopic[p.topic] = append(byTopic[p.topic], asked)
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = 1
	for topic, partitions := range byTopic {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: partitions})
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	answer, err := request.RequestWith(ctx, m.kafka)
	if err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("list offsets: topic %q, partition %d: %w", topic.Topic, p.Partition, err)
			}
			found[partitionOf{topic.Topic, p.Partition}] = p.Offset
		}
	}
	return found, nil
}
