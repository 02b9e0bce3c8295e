package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// verify checks offsets that no position vouches for. It finds the partitions in which this outbox has acknowledged
// the record before the offset, but does not have it. It can tell only for records that the inbox would remember.
func (pl *plan) verify(ctx context.Context, claimed offsets) error {
	recent := max(pl.past.Recent.UnixMilli(), pl.m.source.start)
	byLeader := make(map[int32]offsets)
	for p, offset := range claimed {
		hasReadLately := pl.isOurs(p) && pl.commits[p].newest > recent
		if offset == 0 || !hasReadLately || !pl.hasLeader(p) {
			continue
		}
		broker := pl.leaders[p].broker
		if byLeader[broker] == nil {
			byLeader[broker] = make(offsets)
		}
		byLeader[broker][p] = offset
	}
	pl.unstored = make(map[partitionOf]bool)
	for broker, ends := range byLeader {
		records, err := pl.m.recordsBefore(ctx, broker, ends)
		if err != nil {
			return fmt.Errorf("fetch the group's last records: %w", err)
		}
		for p, r := range records {
			if r.Timestamp.UnixMilli() <= recent || r.Timestamp.After(time.Now()) {
				continue
			}
			has, err := pl.m.memory.Has(ctx, new(pl.m.source.delivery(r, pl.ids[p.topic])))
			if err != nil {
				return err
			}
			if !has {
				pl.unstored[p] = true
			}
		}
	}
	return nil
}

// recordsBefore fetches the committed record just before each offset, as far as the broker has it and one answer holds it.
func (m *member) recordsBefore(ctx context.Context, broker int32, ends offsets) (map[partitionOf]*kgo.Record, error) {
	const reach = 2 // a record and its transaction's marker
	request := kmsg.NewPtrFetchRequest()
	request.IsolationLevel = readCommitted
	request.MaxBytes = 16 << 20
	byTopic := make(map[string][]kmsg.FetchRequestTopicPartition)
	for p, end := range ends {
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.Partition = p.number
		asked.FetchOffset = max(0, end-reach)
		asked.PartitionMaxBytes = 1 << 20
		byTopic[p.topic] = append(byTopic[p.topic], asked)
	}
	names := make(map[topicID]string)
	for name, partitions := range byTopic {
		names[m.topics[name]] = name
		request.Topics = append(request.Topics, kmsg.FetchRequestTopic{Topic: name, TopicID: m.topics[name], Partitions: partitions})
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	response, err := m.kafka.Broker(int(broker)).RetriableRequest(ctx, request)
	answer, ok := response.(*kmsg.FetchResponse)
	if err != nil || !ok {
		return nil, err
	}
	found := make(map[partitionOf]*kgo.Record)
	for _, topic := range answer.Topics {
		if topic.Topic == "" {
			topic.Topic = names[topic.TopicID]
		}
		for _, raw := range topic.Partitions {
			p := partitionOf{topic.Topic, raw.Partition}
			options := kgo.ProcessFetchPartitionOpts{Topic: p.topic, Partition: p.number, Offset: max(0, ends[p]-reach), IsolationLevel: kgo.ReadCommitted()}
			fetched, _ := kgo.ProcessFetchPartition(options, &raw, kgo.DefaultDecompressor(), nil)
			for _, r := range fetched.Records {
				if r.Offset < ends[p] {
					found[p] = r
				}
			}
		}
	}
	return found, nil
}
