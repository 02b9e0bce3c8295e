package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/receive"
)

// topicID tells a topic from an earlier one of the same name. It is zero before Kafka 2.8.
type topicID = [16]byte

// layout describes the topics that a member wants.
type layout struct {
	ids        map[string]topicID
	partitions map[string][]int32
	missing    map[string]bool
	absent     error // names the topics that are missing or forbidden
}

func (m *member) describe(ctx context.Context) (layout, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	l := layout{ids: make(map[string]topicID), partitions: make(map[string][]int32), missing: make(map[string]bool)}
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range m.wanted {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	answer, err := request.RequestWith(ctx, m.kafka)
	if err != nil {
		return l, fmt.Errorf("%w: %w", errNoBroker, err)
	}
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
			}
		}
	}
	return l, nil
}

// deletedOf returns a loss for each of the earlier topics that is gone.
func (l layout) deletedOf(earlier map[string]topicID) (losses []receive.Loss) {
	for name, before := range earlier {
		if now := l.ids[name]; l.missing[name] || now != before && now != (topicID{}) && before != (topicID{}) {
			losses = append(losses, deleted(name, before))
		}
	}
	return losses
}

// begin finds the topics and reports the lag. One absent topic does not stop the others.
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
	if m.topics = l.ids; len(l.ids) == 0 {
		return cmp.Or(l.absent, errNoBroker)
	}
	m.sink.Warn(l.absent)
	return m.report(ctx, l)
}

// watch reports the lag until ctx ends, no broker answers or the topics change.
func (m *member) watch(ctx context.Context) error {
	for backoff.Sleep(ctx, lookEvery) {
		l, err := m.recheck(ctx)
		if err != nil {
			return err
		}
		if err := m.report(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// recheck describes the topics, and fails if they are not those that the member began with.
func (m *member) recheck(ctx context.Context) (layout, error) {
	l, err := m.describe(ctx)
	if err == nil && !maps.Equal(l.ids, m.topics) {
		err = errTopicsChanged
	}
	return l, err
}
