package rabbitmq

import (
	"slices"
	"strconv"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
)

const (
	// otherPrefix is the second prefix that the AMQP binding of CloudEvents allows.
	otherPrefix = "cloudEvents:"
	// propertyPrefix goes before a property's name if a header has that name.
	propertyPrefix = "amqp."
)

// delivery converts a message that came through a [headerMover] for the receiver.
func delivery(d *amqp.Delivery, queue string) receive.Delivery {
	entries, body := splitBody(d.Body)
	out := receive.Delivery{Body: body, Topic: queue, ID: d.MessageId}
	if d.ContentType != "" {
		out.Attributes = append(out.Attributes, cloudevents.Attribute{Name: contentType, Value: d.ContentType})
	}
	for _, h := range decodeHeaders(entries) {
		out.Headers = append(out.Headers, h.as(h.name))
		prefixed := strings.HasPrefix(h.name, prefix) || strings.HasPrefix(h.name, otherPrefix)
		if prefixed && len(h.name) > len(prefix) && h.value != nil {
			out.Attributes = append(out.Attributes, h.as(h.name[len(prefix):]))
		}
	}
	property := func(name, value string) {
		if value == "" {
			return
		}
		if slices.ContainsFunc(out.Headers, func(h cloudevents.Attribute) bool { return h.Name == name }) {
			name = propertyPrefix + name
		}
		out.Headers = append(out.Headers, cloudevents.Attribute{Name: name, Value: value})
	}
	property("type", d.Type)
	property("correlation_id", d.CorrelationId)
	property("reply_to", d.ReplyTo)
	property("content_encoding", d.ContentEncoding)
	property("message_id", d.MessageId)
	property("app_id", d.AppId)
	property("user_id", d.UserId)
	property("expiration", d.Expiration)
	if !d.Timestamp.IsZero() {
		property("timestamp", timeText(d.Timestamp))
	}
	if d.Priority != 0 {
		property("priority", strconv.Itoa(int(d.Priority)))
	}
	if d.Exchange != "" {
		property("routing_key", d.RoutingKey)
	}
	return out
}
