package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// intactUpTo returns the offset from which a new leader's log differs from the one that led to a point.
// That is the point's own offset if the leader knows of no difference.
func (pl *plan) intactUpTo(ctx context.Context, p partitionOf, at point) (int64, error) {
	cut := pl.m.cursors[p].cut
	if cut != nil && cut.ConsumedTo == at.offset && cut.ConsumedToEpoch == at.epoch {
		return cut.ResetTo, nil
	}
	if !pl.hasEnded(p, at.epoch) {
		return at.offset, nil
	}
	ends, err := pl.endsFor(ctx, p, at.epoch)
	if end, ok := ends[p]; ok {
		return min(end, at.offset), nil
	}
	return at.offset, err
}

// hasEnded reports whether a partition has had an election since a leader epoch.
func (l layout) hasEnded(p partitionOf, epoch int32) bool {
	return 0 <= epoch && epoch < l.leaders[p].epoch
}

// endsFor is like [member.endsOfEpochs] for one partition. It asks for the epochs of all due positions together.
func (pl *plan) endsFor(ctx context.Context, p partitionOf, epoch int32) (_ offsets, err error) {
	epochs := map[partitionOf]int32{p: epoch}
	if epoch != pl.positions[p].epoch {
		return pl.m.endsOfEpochs(ctx, epochs)
	}
	if pl.epochEnds != nil {
		return pl.epochEnds, nil
	}
	for _, other := range pl.due {
		if at := pl.positions[other]; pl.hasEnded(other, at.epoch) {
			epochs[other] = at.epoch
		}
	}
	pl.epochEnds, err = pl.m.endsOfEpochs(ctx, epochs)
	return pl.epochEnds, err
}

// endsOfEpochs returns the offset at which each partition's leader epoch has ended, if its leader knows that.
func (m *member) endsOfEpochs(ctx context.Context, epochs map[partitionOf]int32) (offsets, error) {
	byTopic := make(map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition)
	for p, epoch := range epochs {
		asked := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		asked.Partition, asked.LeaderEpoch = p.number, epoch
		byTopic[p.topic] = append(byTopic[p.topic], asked)
	}
	request := kmsg.NewPtrOffsetForLeaderEpochRequest()
	request.ReplicaID = -1 // a consumer
	for topic, partitions := range byTopic {
		request.Topics = append(request.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic, Partitions: partitions})
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	answer, err := request.RequestWith(ctx, m.kafka)
	if err != nil {
		return nil, fmt.Errorf("find the end of a leader epoch: %w", err)
	}
	ends := make(offsets)
	for _, topic := range answer.Topics {
		for _, epoch := range topic.Partitions {
			p := partitionOf{topic.Topic, epoch.Partition}
			if err := kerr.ErrorForCode(epoch.ErrorCode); err != nil {
				return nil, fmt.Errorf("find the end of a leader epoch: %w", p.wrap(err))
			}
			if epoch.EndOffset >= 0 {
				ends[p] = epoch.EndOffset
			}
		}
	}
	return ends, nil
}
