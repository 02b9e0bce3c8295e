package sqs

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/amazon"
	"github.com/outbox-suite/outbox/receive"
)

// delivery converts a message. Inboxes store a hash of its Topic and ID, so their choice must never change.
func (q *queue) delivery(ctx context.Context, m *types.Message) receive.Delivery {
	d := receive.Delivery{Topic: strings.TrimSuffix(q.Queue, amazon.FIFO), ID: aws.ToString(m.MessageId), Body: []byte(aws.ToString(m.Body))}
	if amazon.IsFIFO(q.Queue) { // in a standard queue, the group names a tenant
		d.Key = m.Attributes[string(types.MessageSystemAttributeNameMessageGroupId)]
	}
	headers := make(map[string]string, len(m.MessageAttributes))
	for name, a := range m.MessageAttributes {
		headers[name] = aws.ToString(a.StringValue) + string(a.BinaryValue)
	}
	switch e, ok := parseEnvelope(d.Body); {
	case ok && slices.Contains(q.Unwrap, e.TopicArn):
		d.Topic = strings.TrimSuffix(e.TopicArn[strings.LastIndex(e.TopicArn, ":")+1:], amazon.FIFO)
		d.ID = e.MessageID // SNS's id stays the same if SNS delivers twice, and SQS's does not
		d.Body = []byte(*e.Message)
		e.addHeaders(headers)
	case ok:
		q.wrapped.Do(func() {
			q.log.WarnContext(ctx, "a message is in SNS's envelope, and stays there: turn on RawMessageDelivery, or name the topic in unwrap (SourceConfig.Unwrap)",
				"queue", q.Queue, "topic", text.Clip(e.TopicArn, 320))
		})
	}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		d.Headers = append(d.Headers, cloudevents.Attribute{Name: name, Value: headers[name]})
	}
	return d
}

// An envelope is the body that SNS sends to a subscription without raw message delivery.
type envelope struct {
	Type, TopicArn    string
	MessageID         string `json:"MessageId"`
	Message           *string
	MessageAttributes map[string]struct {
		Type  string
		Value json.RawMessage
	}
}

func parseEnvelope(body []byte) (e envelope, ok bool) {
	if bytes.HasPrefix(body, []byte(cloudevents.Start)) || !bytes.Contains(body, []byte(`"TopicArn"`)) {
		return e, false
	}
	if err := json.Unmarshal(body, &e); err != nil {
		return e, false
	}
	return e, e.Type == "Notification" && e.MessageID != "" && e.Message != nil
}

func (e *envelope) addHeaders(headers map[string]string) {
	for name, a := range e.MessageAttributes {
		value := string(a.Value)
		_ = json.Unmarshal(a.Value, &value) // a number stays as it is
		if strings.HasPrefix(a.Type, "Binary") {
			if decoded, err := base64.StdEncoding.DecodeString(value); err == nil {
				value = string(decoded)
			}
		}
		headers[name] = value
	}
}
