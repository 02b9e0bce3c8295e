package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/outbox-suite/outbox/relay"
)

const loginRemedy = "check the SASL mechanism and the credentials"

// explain classifies a Kafka error for the relay. The caller decides how long to wait for a missing topic.
func (c *call) explain(ctx context.Context, err error, m *relay.Message, topic string) error {
	failed := fmt.Errorf("kafka publisher: topic %q: %w", m.Topic, err)
	if topic != m.Topic {
		failed = fmt.Errorf("kafka publisher: topic %q (Kafka's %q): %w", m.Topic, topic, err)
	}
	broker, answered := errors.AsType[*kerr.Error](err)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("kafka publisher: topic %q: %w: %w", m.Topic, errNoResponse, context.Cause(ctx))
	case is(err, kerr.MessageTooLarge, kerr.RecordListTooLarge):
		return relay.Permanent(fmt.Errorf("%w: raise the topic's max.message.bytes, or store the payload elsewhere", failed))
	case is(err, kerr.InvalidRecord):
		return relay.Permanent(fmt.Errorf("%w: a compacted topic requires a key", failed))
	case is(err, kerr.InvalidTopicException):
		return relay.Permanent(fmt.Errorf("%w: choose another topic, or map it", failed))
	case isMissing(err):
		return fmt.Errorf("%w: create it (kafka-topics.sh --bootstrap-server HOST:PORT --create --topic %s), then requeue any dead messages", failed, topic)
	case is(err, kerr.TopicAuthorizationFailed):
		return relay.Backpressure(fmt.Errorf("%w: the user needs the permission to write to it", failed))
	case isStalled(err):
		return relay.Backpressure(failed)
	case isLogin(err):
		return relay.Unavailable(fmt.Errorf("%w: %s", failed, loginRemedy))
	case is(err, kerr.UnsupportedCompressionType, kerr.UnsupportedForMessageFormat):
		return relay.Unavailable(fmt.Errorf("%w: try the compression none", failed))
	case is(err, kerr.ClusterAuthorizationFailed):
		return relay.Unavailable(fmt.Errorf("%w: the user needs the permission IdempotentWrite on the cluster", failed))
	case is(err, kerr.TransactionalIDAuthorizationFailed):
		return relay.Unavailable(fmt.Errorf("%w: the user needs the permissions Write and Describe on the transactional id %q", failed, c.p.transactionalID(m.Lane)))
	case isFenced(err):
		return relay.Unavailable(fmt.Errorf("%w: another relay has the lane's transactional id %q, or it took too long; if it happens all the time, another outbox uses the id", failed, c.p.transactionalID(m.Lane)))
	case answered && !broker.Retriable && !isAborted(err):
		return failed
	}
	return relay.Unavailable(failed)
}

func is(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// isRefusal reports whether the broker refused a batch because of one of its records.
func isRefusal(err error) bool {
	return is(err, kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord)
}

func isMissing(err error) bool { return is(err, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID) }

// isStalled reports whether a partition is temporarily refusing records. Such an error must not cost
// the message an attempt, even though other partitions of the topic may still work.
func isStalled(err error) bool {
	return is(err, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend, kerr.LeaderNotAvailable,
		kerr.NotLeaderForPartition, kerr.KafkaStorageError, kerr.ThrottlingQuotaExceeded)
}

func isLogin(err error) bool {
	return is(err, kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState)
}

// isFenced reports whether the broker has fenced the producer. That happens when another producer
// takes its transactional id, or when its transaction times out.
func isFenced(err error) bool {
	return is(err, kerr.InvalidProducerEpoch, kerr.ProducerFenced, kerr.InvalidTxnState)
}

// isAborted reports whether a new producer or transaction may succeed where this one failed.
func isAborted(err error) bool {
	return is(err, kerr.TransactionAbortable, kerr.InvalidProducerIDMapping, kerr.UnknownProducerID,
		kerr.OutOfOrderSequenceNumber, kerr.OperationNotAttempted)
}
