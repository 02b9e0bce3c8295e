package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/receive"
)

// topicID tells a topic from an earlier one of the same name. It is zero before Kafka 2.8.
type topicID = [16]byte

// layout describes the topics that a member wants.
type layout struct {
	clusterID  string
	ids        map[string]topicID
	partitions map[string][]int32
	leaders    map[partitionOf]leader
	missing    map[string]bool
	absent     error // names the topics that are missing or forbidden
}

// A leader is the broker that serves a partition. The broker is negative if there is none.
type leader struct{ broker, epoch int32 }

func (l layout) hasLeader(p partitionOf) bool {
	found, ok := l.leaders[p]
	return ok && found.broker >= 0
}

func (m *member) describe(ctx context.Context) (layout, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	l := layout{ids: make(map[string]topicID), partitions: make(map[string][]int32), leaders: make(map[partitionOf]leader), missing: make(map[string]bool)}
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range m.source.cfg.Topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	answer, err := request.RequestWith(ctx, m.kafka)
	if err != nil {
		return l, fmt.Errorf("%w: %w", errNoBroker, err)
	}
	l.clusterID = *cmp.Or(answer.ClusterID, new(""))
	for _, topic := range answer.Topics {
		name := *cmp.Or(topic.Topic, new(""))
		switch err := kerr.ErrorForCode(topic.ErrorCode); {
		case isMissing(err):
			l.missing[name] = true
			l.absent = errors.Join(l.absent, fmt.Errorf("topic %q does not exist: create it (kafka-topics.sh --bootstrap-server HOST:PORT --create --topic %s)", name, name))
		case err != nil:
			l.absent = errors.Join(l.absent, fmt.Errorf("topic %q: %w", name, err))
		default:
			l.ids[name] = topic.TopicID
			for _, p := range topic.Partitions {
				l.partitions[name] = append(l.partitions[name], p.Partition)
				l.leaders[partitionOf{name, p.Partition}] = leader{p.Leader, p.LeaderEpoch}
			}
		}
	}
	return l, nil
}

// deletedOf returns a loss for each of the earlier topics that is gone.
func (l layout) deletedOf(earlier map[string]topicID) (losses []receive.Loss) {
	for name, before := range earlier {
		now := l.ids[name]
		replaced := now != before && now != (topicID{}) && before != (topicID{})
		if l.missing[name] || replaced {
			losses = append(losses, deleted(name, before))
		}
	}
	return losses
}

// begin finds the topics, creates their positions and reports the lag. One absent topic does not stop the others.
func (m *member) begin(ctx context.Context) error {
	if err := greet(ctx, m.kafka); err != nil {
		return fmt.Errorf("%w: %w", errNoBroker, err)
	}
	l, err := m.describe(ctx)
	if err != nil {
		return err
	}
	if err := m.lost(ctx, l.deletedOf(m.topics)); err != nil {
		return err
	}
	m.topics = l.ids
	m.absent = l.absent
	m.clusterID = l.clusterID
	if len(l.ids) == 0 {
		return cmp.Or(l.absent, errNoBroker)
	}
	s, err := m.adopt(ctx)
	if isMissing(err) || lacksOffsets(err) {
		return nil // a new topic or cluster is not ready yet, so the member tries again once it has joined
	}
	if err != nil {
		return err
	}
	return m.report(ctx, s)
}

// recheck describes the topics, and fails if they are not those that the member began with.
func (m *member) recheck(ctx context.Context) (layout, error) {
	l, err := m.describe(ctx)
	if err == nil && !maps.Equal(l.ids, m.topics) {
		err = errTopicsChanged
	}
	return l, err
}
