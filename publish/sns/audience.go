package sns

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/sns"

	"github.com/outbox-suite/outbox/publish/internal/amazon"
	"github.com/outbox-suite/outbox/publish/internal/audience"
)

const listRight = "sns:ListSubscriptionsByTopic"

// trustFor is the time between two looks at a topic that has a subscription.
const trustFor = 30 * time.Second

// look finds out whether SNS would accept a message for the topic and drop it.
func (p *Publisher) look(ctx context.Context, topic string) (audience.Answer, error) {
	_, err := p.inspect(ctx, topic)
	if err == nil {
		return audience.Heard, nil
	}
	switch f := amazon.Classify(err); {
	case f.Class == amazon.Missing, f.Class == amazon.Unheard:
		return audience.Unheard, f
	case f.Passing():
		return audience.Unknown, f
	default:
		return audience.Hidden, f
	}
}

func (p *Publisher) warnBlind(ctx context.Context, topic string, err error) {
	p.shared.Log().WarnContext(ctx, "the publisher cannot see whether an SNS topic has a subscription; without one, its messages are lost",
		"topic", topic, "error", amazon.Classify(err).Explain(listRight, nil))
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
