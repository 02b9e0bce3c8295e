package rabbitmq

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/outbox-suite/outbox/publish/internal/event"
)

// directReplyTo is the pseudo-queue for replies to the sender's own channel. Such a reply would go to the relay.
const directReplyTo = "amq.rabbitmq.reply-to"

// properties holds the properties that headers can set. Each refuses bad values, which would make the server close the channel.
var properties = event.Properties[publishing]{
	"app_id":           func(m *publishing, value string) error { return m.setText(&m.AppId, value) },
	"content_encoding": func(m *publishing, value string) error { return m.setText(&m.ContentEncoding, value) },
	"correlation_id":   func(m *publishing, value string) error { return m.setText(&m.CorrelationId, value) },
	"expiration":       (*publishing).setExpiration,
	"priority":         (*publishing).setPriority,
	"reply_to":         (*publishing).setReplyTo,
}

func (m *publishing) setText(property *string, value string) error {
	if len(value) > maxShortString {
		return fmt.Errorf("has %d bytes, AMQP takes %d: shorten it", len(value), maxShortString)
	}
	*property = value
	m.headers += 1 + len(value)
	return nil
}

func (m *publishing) setExpiration(value string) error {
	if _, err := strconv.ParseUint(value, 10, 32); err != nil {
		return errors.New("is not a number of milliseconds from 0 to 4294967295: correct it")
	}
	return m.setText(&m.Expiration, value)
}

func (m *publishing) setPriority(value string) error {
	n, err := strconv.ParseUint(value, 10, 8)
	if err != nil {
		return errors.New("is not a number from 0 to 255: correct it")
	}
	m.Priority = uint8(n)
	return nil
}

func (m *publishing) setReplyTo(value string) error {
	if value == directReplyTo {
		return errors.New("asks for a direct reply, which a relay cannot take: name a queue")
	}
	return m.setText(&m.ReplyTo, value)
}
