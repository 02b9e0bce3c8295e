package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsets holds an offset for each partition.
type offsets map[partitionOf]int64

type partitionOf struct {
	topic  string
	number int32
}

// The timestamps that ask a broker for the ends of a partition.
const (
	oldest = -2
	newest = -1
)

// report passes the whole group's lag to the sink. A partition without a leader only makes the lag unknown.
func (m *member) report(ctx context.Context, l layout) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	committed, err := m.committed(ctx, l)
	if is(err, kerr.GroupAuthorizationFailed) {
		return err
	}
	starts, startErr := m.list(ctx, l, oldest)
	ends, endErr := m.list(ctx, l, newest)
	var first offsets // where partitions without an offset begin
	if m.start > 0 && err == nil {
		first, err = m.list(ctx, l, m.start)
	}
	var lag int64
	for p, end := range ends {
		if at, has := committed[p]; first != nil && (!has || at < 0) {
			if committed[p] = first[p]; first[p] < 0 { // no record is that new
				committed[p] = end
			}
		}
		if committed[p] > end { // out of range, so reading starts over
			delete(committed, p)
		}
		lag += max(0, end-max(starts[p], committed[p]))
	}
	if errors.Join(err, startErr, endErr) != nil {
		lag = -1
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		m.sink.Waiting(lag)
	}
	return nil
}

// committed returns the group's offsets.
func (m *member) committed(ctx context.Context, l layout) (offsets, error) {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = m.group
	for topic, partitions := range l.partitions {
		request.Topics = append(request.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: partitions})
	}
	answer, err := request.RequestWith(ctx, m.kafka)
	if err != nil {
		return nil, err
	}
	found := make(offsets)
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if !m.isStale(topic.Topic, p.Metadata) {
				found[partitionOf{topic.Topic, p.Partition}] = p.Offset
			}
		}
	}
	if err := kerr.ErrorForCode(answer.ErrorCode); !is(err, kerr.GroupIDNotFound) {
		return found, err
	}
	return found, nil
}

// list returns one end of each partition, as a reader of committed records sees it.
func (m *member) list(ctx context.Context, l layout, end int64) (offsets, error) {
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = 1
	for name, partitions := range l.partitions {
		topic := kmsg.ListOffsetsRequestTopic{Topic: name}
		for _, number := range partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = number, end
			topic.Partitions = append(topic.Partitions, p)
		}
		request.Topics = append(request.Topics, topic)
	}
	answer, err := request.RequestWith(ctx, m.kafka)
	if err != nil {
		return nil, err
	}
	found := make(offsets)
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, err
			}
			found[partitionOf{topic.Topic, p.Partition}] = p.Offset
		}
	}
	return found, nil
}
