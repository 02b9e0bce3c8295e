package sqs

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/outbox-suite/outbox/publish/internal/amazon"
	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/publish/internal/pull"
	"github.com/outbox-suite/outbox/publish/internal/seldom"
	"github.com/outbox-suite/outbox/receive"
)

const (
	timeout     = 10 * time.Second // of a request, besides its wait
	longestWait = 20 * time.Second
)

// queue is the [pull.Queue] of one call of Receive.
type queue struct {
	SourceConfig
	client   *client
	memory   receive.Memory
	log      *slog.Logger
	wrapped  sync.Once    // warns of an envelope
	renewals seldom.Limit // of the connections

	// Only Check uses these.
	blind    bool      // the queue may not be inspected
	created  time.Time // zero before the first check
	reported string    // the ID of the last loss
}

// fail returns the error of a request that needs the right. After an outage, it closes the idle connections.
func (q *queue) fail(right string, err error) error {
	f := amazon.Classify(err)
	if f.Class == amazon.Outage {
		q.renewals.Do(q.client.disconnect)
	}
	err = fmt.Errorf("sqs source: queue %s: %w", q.Queue, f.Explain(right, q.client.api.Options().Credentials))
	if f.Passing() {
		return pull.Passing(err)
	}
	return err
}

func (q *queue) Check(ctx context.Context) (int64, error) {
	if q.blind {
		return -1, nil
	}
	past := q.memory.Past()
	asking, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := q.client.inspect(asking, q.Queue)
	if err != nil {
		q.blind = amazon.Classify(err).Class == amazon.Denied
		if !q.blind {
			return 0, pull.Passing(q.fail(inspectRight, err)) // a fault of the queue itself stops the readers too
		}
		q.log.WarnContext(ctx, "the source cannot see the queue's backlog, settings and losses", "error", q.fail(inspectRight, err))
		return -1, nil
	}
	if q.created.IsZero() {
		for _, risk := range s.risks(q.Queue) {
			q.log.WarnContext(ctx, "broker needs attention", "finding", risk)
		}
	}
	if lost := q.loss(s, cmp.Or(past.CaughtUp, past.JoinedAt)); lost.ID != "" && lost.ID != q.reported {
		if past.CaughtUp.IsZero() {
			lost.Since = time.Time{} // the queue may have had messages before the consumer joined
		}
		if err := q.memory.Lost(ctx, lost); err != nil {
			return 0, err
		}
		q.reported = lost.ID
		if past.Mends {
			s.waiting = -1 // the count may be minutes old
		}
	}
	q.created = s.created
	return s.waiting, nil
}

// loss returns what the consumer may have lost since it last caught up, or else since it first connected. The result may be the zero loss.
func (q *queue) loss(s state, since time.Time) receive.Loss {
	anew := !since.IsZero() && s.created.After(since)
	if !q.created.IsZero() {
		anew = s.created.After(q.created) // this needs no clock of ours
	}
	if !anew {
		return loss.Expired(q.Queue, since, s.retention, "MessageRetentionPeriod")
	}
	return receive.Loss{
		ID: fmt.Sprint("created ", s.created.Unix()), Topic: q.Queue, Since: since, MayLast: true,
		Reason: "the queue was deleted with its messages, and created anew at " + s.created.UTC().Format(time.RFC3339),
		Remedy: "check that the queue's subscriptions and its access policy are back",
	}
}

func (q *queue) Pull(ctx context.Context, id string) (deliveries []receive.Delivery, handles []string, _ error) {
	wait := min(q.Visibility, longestWait)
	ctx, cancel := context.WithTimeout(ctx, wait+timeout)
	defer cancel()
	request := &sqs.ReceiveMessageInput{
		QueueUrl: q.client.url(q.Queue), MaxNumberOfMessages: amazon.MaxBatch, WaitTimeSeconds: seconds(wait), VisibilityTimeout: seconds(q.Visibility),
		MessageAttributeNames:       []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameMessageGroupId},
	}
	if amazon.IsFIFO(q.Queue) {
		request.ReceiveRequestAttemptId = &id // the next try gets the messages of a lost answer
	}
	answer, err := q.client.api.ReceiveMessage(ctx, request)
	if err != nil {
		return nil, nil, q.fail("sqs:ReceiveMessage", err)
	}
	for i := range answer.Messages {
		m := &answer.Messages[i]
		deliveries, handles = append(deliveries, q.delivery(ctx, m)), append(handles, aws.ToString(m.ReceiptHandle))
	}
	return deliveries, handles, nil
}

func (q *queue) Extend(ctx context.Context, handles []string) error {
	request := &sqs.ChangeMessageVisibilityBatchInput{QueueUrl: q.client.url(q.Queue)}
	for i := range handles {
		request.Entries = append(request.Entries, types.ChangeMessageVisibilityBatchRequestEntry{
			Id: new(strconv.Itoa(i)), ReceiptHandle: &handles[i], VisibilityTimeout: seconds(q.Visibility),
		})
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer, err := q.client.api.ChangeMessageVisibilityBatch(ctx, request)
	if err == nil {
		err = firstFailure(answer.Failed)
	}
	if err != nil {
		return q.fail("sqs:ChangeMessageVisibility", err)
	}
	return nil
}

func (q *queue) Ack(ctx context.Context, handles []string) error {
	request := &sqs.DeleteMessageBatchInput{QueueUrl: q.client.url(q.Queue)}
	for i := range handles {
		request.Entries = append(request.Entries, types.DeleteMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), ReceiptHandle: &handles[i]})
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer, err := q.client.api.DeleteMessageBatch(ctx, request)
	if err == nil {
		err = firstFailure(answer.Failed)
	}
	if err != nil {
		return q.fail("sqs:DeleteMessage", err)
	}
	return nil
}

// firstFailure ignores handles that have expired. Their messages come again, which is harmless.
func firstFailure(failed []types.BatchResultErrorEntry) error {
	for _, e := range failed {
		switch f := amazon.Refusal(e.Code, e.Message, e.SenderFault); f.Code {
		case "ReceiptHandleIsInvalid", "MessageNotInflight", "InvalidParameterValue":
		default:
			return f
		}
	}
	return nil
}

func seconds(d time.Duration) int32 { return int32(d / time.Second) } //nolint:gosec // at most 12 hours
