package sns

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/sns"

	"github.com/outbox-suite/outbox/publish/internal/amazon"
)

const listRight = "sns:ListSubscriptionsByTopic"

// These say how long the result of a look at a topic's subscriptions holds.
const (
	trustFor = 30 * time.Second
	doubtFor = time.Second
)

// An audience is what the publisher knows about a topic's subscriptions.
type audience struct {
	gone   atomic.Bool   // the topic was missing since the last look
	lock   chan struct{} // guards the rest, so that concurrent requests share one look
	until  time.Time
	err    error // why nothing may be sent
	warned bool
}

func (p *Publisher) audience(topic string) *audience {
	known, _ := p.audiences.LoadOrStore(topic, &audience{lock: make(chan struct{}, 1)})
	return known.(*audience)
}

// checkAudience fails if SNS would accept a message for the topic and drop it.
func (p *Publisher) checkAudience(ctx context.Context, topic string) error {
	a := p.audience(topic)
	select {
	case a.lock <- struct{}{}:
		defer func() { <-a.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	wasGone := a.gone.Swap(false)
	if wasGone { // it comes back without subscriptions
		a.until = time.Time{}
	}
	if time.Now().Before(a.until) {
		return a.err
	}
	_, err := p.inspect(ctx, topic)
	if err != nil {
		if ctx.Err() != nil {
			return err
		}
		switch f := amazon.Classify(err); f.Class {
		case amazon.Missing, amazon.Unheard:
		case amazon.Outage, amazon.Throttled, amazon.NoLogin, amazon.BadLogin:
			if !a.until.IsZero() && a.err == nil {
				err = nil // the last look holds
			}
		default:
			err = nil
			if !a.warned {
				a.warned = true
				p.shared.Log().WarnContext(ctx, "the publisher cannot see whether an SNS topic has a subscription; without one, its messages are lost",
					"topic", topic, "error", f.Explain(listRight, nil))
			}
		}
	}
	a.err = err
	a.until = time.Now().Add(trustFor)
	if err != nil {
		a.until = time.Now().Add(doubtFor)
	}
	return err
}

// inspect fails unless the topic has a confirmed subscription. It warns of those that lose order, up to the first page with one.
func (p *Publisher) inspect(ctx context.Context, topic string) (warnings []string, _ error) {
	pages := sns.NewListSubscriptionsByTopicPaginator(p.api, &sns.ListSubscriptionsByTopicInput{TopicArn: p.arn(topic)})
	for heard := false; !heard; {
		if !pages.HasMorePages() {
			return nil, amazon.ErrUnheard
		}
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, s := range page.Subscriptions {
			if !arn.IsARN(aws.ToString(s.SubscriptionArn)) { // it is pending or deleted
				continue
			}
			heard = true
			if queue := aws.ToString(s.Endpoint); amazon.IsFIFO(topic) && aws.ToString(s.Protocol) == "sqs" && !amazon.IsFIFO(queue) {
				warnings = append(warnings, fmt.Sprintf("the subscribed queue %s does not keep a key's order: use a FIFO queue", queue))
			}
		}
	}
	return warnings, nil
}
