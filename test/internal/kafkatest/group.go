package kafkatest

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/internal/testing/await"
)

// Offsets returns what a group has committed in a topic.
func Offsets(ctx context.Context, k *kgo.Client, group, topic string) (map[int32]kadm.OffsetResponse, error) {
	all, err := kadm.NewClient(k).FetchOffsets(ctx, group)
	return all[topic], errors.Join(err, all.Error())
}

// Commit sets a partition's offset without a leader epoch, as tools do. It waits until the group is empty.
func Commit(ctx context.Context, k *kgo.Client, group, topic string, partition int32, offset int64, metadata string) error {
	return await.Poll(ctx, func(ctx context.Context) error {
		id, err := idOf(ctx, k, topic)
		if err != nil {
			return err
		}
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Topics = group, []kmsg.OffsetCommitRequestTopic{{
			Topic: topic, TopicID: id,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: -1, Metadata: &metadata}},
		}}
		resp, err := req.RequestWith(ctx, k)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// DeleteGroup deletes a group once it is empty.
func DeleteGroup(ctx context.Context, k *kgo.Client, group string) error {
	return await.Poll(ctx, func(ctx context.Context) error {
		_, err := kadm.NewClient(k).DeleteGroup(ctx, group)
		return err
	})
}
