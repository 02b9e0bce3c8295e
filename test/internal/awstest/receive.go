package awstest

import (
	"cmp"
	"context"
	"encoding/json"
	"log"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// A queue is what the layer knows about one.
//
// The layer keeps the deadlines, and has moto hide each message for longer than any test runs. When
// several messages of a group come due in moto itself, it delivers the last of them first.
type queue struct {
	maxBytes  int
	deadlines map[string]time.Time // by handle
	empty     bool                 // moto had nothing to deliver, and nothing has changed since
}

const hidden = 6 * 60 * 60 // seconds

// queue needs the mutex.
func (l *layer) queue(name string) *queue {
	if l.queues[name] == nil {
		l.queues[name] = &queue{maxBytes: queueBytes, deadlines: make(map[string]time.Time)}
	}
	return l.queues[name]
}

func after(seconds int32) time.Time { return time.Now().Add(time.Duration(seconds) * time.Second) }

// receive does the waiting of a long poll, which would otherwise keep all other requests from moto.
func (l *layer) receive(ctx context.Context, name string, body []byte) (any, error) {
	var request sqs.ReceiveMessageInput
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, err
	}
	if request.WaitTimeSeconds > 20 || request.VisibilityTimeout > 43200 {
		return nil, refuse("InvalidParameterValue", "WaitTimeSeconds or VisibilityTimeout is too high.")
	}
	for end := after(request.WaitTimeSeconds); ; {
		messages, err := l.take(ctx, name, request)
		answer := map[string]any{"Messages": messages}
		if err != nil || len(messages) > 0 || time.Now().After(end) {
			return answer, err
		}
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return answer, nil
		}
	}
}

// take makes the messages visible whose deadline has passed, and then asks moto once.
func (l *layer) take(ctx context.Context, name string, request sqs.ReceiveMessageInput) ([]types.Message, error) {
	l.turn.Lock()
	defer l.turn.Unlock()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	ctx = context.WithoutCancel(ctx)
	var due []string
	var q *queue
	idle := false
	l.with(func() {
		q = l.queue(name)
		now := time.Now()
		for handle, deadline := range q.deadlines {
			if now.After(deadline) {
				due = append(due, handle)
				delete(q.deadlines, handle)
			}
		}
		idle = q.empty && len(due) == 0 && request.WaitTimeSeconds > 0 // the layer does not see a dead-letter queue fill
	})
	if idle {
		return nil, nil
	}
	for _, handle := range due {
		if _, err := l.moto.SQS.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{QueueUrl: request.QueueUrl, ReceiptHandle: &handle}); err != nil {
			return nil, stranded(name, err)
		}
	}
	visibility := cmp.Or(request.VisibilityTimeout, 30)
	request.WaitTimeSeconds, request.VisibilityTimeout = 0, hidden
	answer, err := l.moto.SQS.ReceiveMessage(ctx, &request)
	if err != nil {
		return nil, stranded(name, err)
	}
	l.with(func() {
		deadline := after(visibility)
		for _, m := range answer.Messages {
			q.deadlines[*m.ReceiptHandle] = deadline
		}
		q.empty = len(answer.Messages) == 0
	})
	return answer.Messages, nil
}

// stranded logs and returns an error of moto's. Messages may then stay hidden without a deadline, so
// that a test waits for them in vain.
func stranded(name string, err error) error {
	log.Printf("awstest: moto has failed, and may keep messages of the queue %s hidden: %v", name, err)
	return err
}

// lent reports whether a handle's deadline is still ahead. It needs the mutex.
func (q *queue) lent(handle *string) bool {
	return time.Now().Before(q.deadlines[aws.ToString(handle)])
}

func expired() *refusal {
	return refuse("InvalidParameterValue", "The value for parameter ReceiptHandle is invalid. Reason: The receipt handle has expired.")
}

func (l *layer) extend(name string, body []byte) (o outcome, _ error) {
	var request sqs.ChangeMessageVisibilityBatchInput
	if err := json.Unmarshal(body, &request); err != nil {
		return o, err
	}
	l.with(func() {
		q := l.queue(name)
		for _, e := range request.Entries {
			if !q.lent(e.ReceiptHandle) {
				o.fail(e.Id, expired())
				continue
			}
			q.deadlines[*e.ReceiptHandle] = after(e.VisibilityTimeout)
			o.Successful = append(o.Successful, success{ID: *e.Id})
		}
	})
	return o, nil
}

func (l *layer) remove(ctx context.Context, name string, body []byte) (o outcome, _ error) {
	var request sqs.DeleteMessageBatchInput
	if err := json.Unmarshal(body, &request); err != nil {
		return o, err
	}
	var valid []types.DeleteMessageBatchRequestEntry
	l.with(func() {
		q := l.queue(name)
		for _, e := range request.Entries {
			if isFIFO(name) && !q.lent(e.ReceiptHandle) {
				o.fail(e.Id, expired())
				continue
			}
			delete(q.deadlines, *e.ReceiptHandle)
			valid = append(valid, e)
		}
	})
	request.Entries = valid
	if len(valid) == 0 {
		return o, nil
	}
	l.turn.Lock()
	defer l.turn.Unlock()
	answer, err := l.moto.SQS.DeleteMessageBatch(context.WithoutCancel(ctx), &request)
	if err != nil {
		return o, stranded(name, err)
	}
	l.with(func() { l.queue(name).empty = false })
	for _, e := range answer.Successful {
		o.Successful = append(o.Successful, success{ID: *e.Id})
	}
	for _, e := range answer.Failed {
		refused := refuse(*e.Code, aws.ToString(e.Message))
		o.fail(e.Id, refused)
		_ = stranded(name, refused)
	}
	return o, nil
}
