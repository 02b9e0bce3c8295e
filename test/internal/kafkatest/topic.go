package kafkatest

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/internal/testing/await"
)

// CreateTopic creates a topic with the brokers' default number of replicas. It returns once
// each partition's leader serves it.
func CreateTopic(ctx context.Context, k *kgo.Client, name string, partitions int32, config map[string]string) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 30_000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = name
	t.NumPartitions = partitions
	t.ReplicationFactor = -1
	for name, value := range config {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(value)})
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return err
	}
	return await.Poll(ctx, func(ctx context.Context) error {
		id, err := idOf(ctx, k, name)
		if err == nil && id != resp.Topics[0].TopicID {
			return errors.New("the broker still lists a deleted topic of that name")
		}
		_, unready := Ends(ctx, k, name)
		return errors.Join(err, unready)
	})
}

// idOf returns the id that a broker has for a topic now.
func idOf(ctx context.Context, k *kgo.Client, topic string) ([16]byte, error) {
	describe := kmsg.NewPtrMetadataRequest()
	describe.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	described, err := describe.RequestWith(ctx, k)
	if err != nil {
		return [16]byte{}, err
	}
	return described.Topics[0].TopicID, nil
}

// DeleteTopic deletes a topic. Brokers may still list it for a moment.
func DeleteTopic(ctx context.Context, k *kgo.Client, name string) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.Topics = []string{name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// Partitions describes a topic's partitions.
func Partitions(ctx context.Context, k *kgo.Client, topic string) ([]kmsg.MetadataResponseTopicPartition, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return nil, err
	}
	return resp.Topics[0].Partitions, kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// Ends returns the end offsets of a topic's partitions.
func Ends(ctx context.Context, k *kgo.Client, topic string) (map[int32]int64, error) {
	partitions, err := Partitions(ctx, k, topic)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	for _, p := range partitions {
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp = p.Partition, -1 // the end
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, rp)
	}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return nil, err
	}
	all := make(map[int32]int64)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("partition %d: %w", p.Partition, err)
			}
			all[p.Partition] = p.Offset
		}
	}
	return all, nil
}
