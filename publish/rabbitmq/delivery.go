package rabbitmq

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
)

// otherPrefix is the second prefix that the AMQP binding of CloudEvents allows.
const otherPrefix = "cloudEvents:"

// delivery converts a message for the receiver.
func delivery(d *amqp.Delivery, queue string) receive.Delivery {
	out := receive.Delivery{Body: d.Body, Topic: queue, ID: d.MessageId}
	if d.ContentType != "" {
		out.Attributes = append(out.Attributes, cloudevents.Attribute{Name: contentType, Value: d.ContentType})
	}
	for _, name := range slices.Sorted(maps.Keys(d.Headers)) {
		value := headerText(d.Headers[name])
		out.Headers = append(out.Headers, cloudevents.Attribute{Name: name, Value: value})
		if len(name) > len(prefix) && (strings.HasPrefix(name, prefix) || strings.HasPrefix(name, otherPrefix)) && d.Headers[name] != nil {
			out.Attributes = append(out.Attributes, cloudevents.Attribute{Name: name[len(prefix):], Value: value})
		}
	}
	property := func(name, value string) {
		if _, taken := d.Headers[name]; !taken && value != "" {
			out.Headers = append(out.Headers, cloudevents.Attribute{Name: name, Value: value})
		}
	}
	property("type", d.Type)
	property("correlation_id", d.CorrelationId)
	property("reply_to", d.ReplyTo)
	property("content_encoding", d.ContentEncoding)
	if d.Exchange != "" {
		property("routing_key", d.RoutingKey)
	}
	return out
}

// headerText returns a header's value as text. Tables and arrays become JSON.
func headerText(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		return v
	case []byte:
		return string(v)
	case time.Time:
		return v.UTC().Format(time.RFC3339)
	case amqp.Decimal:
		unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(v.Scale)), nil)
		return new(big.Rat).SetFrac(big.NewInt(int64(v.Value)), unit).FloatString(int(v.Scale))
	case amqp.Table, []any:
		if encoded, err := json.Marshal(v); err == nil {
			return string(encoded)
		}
	}
	return fmt.Sprint(value)
}
