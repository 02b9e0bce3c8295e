package amqp1

import (
	"errors"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/publish/internal/event"
)

// properties holds the properties that headers can set. They are spelled as in package rabbitmq, so that a message suits both.
var properties = event.Properties[amqp.MessageProperties]{
	"content_encoding": func(p *amqp.MessageProperties, value string) error {
		if !isSymbol(value) {
			return errors.New("is not ASCII: correct it")
		}
		p.ContentEncoding = &value
		return nil
	},
	"correlation_id": func(p *amqp.MessageProperties, value string) error {
		p.CorrelationID = value
		return nil
	},
	"reply_to": func(p *amqp.MessageProperties, value string) error {
		p.ReplyTo = &value
		return nil
	},
	"reply_to_group_id": func(p *amqp.MessageProperties, value string) error {
		p.ReplyToGroupID = &value
		return nil
	},
	"subject": func(p *amqp.MessageProperties, value string) error {
		p.Subject = &value
		return nil
	},
}
