package amazon

import (
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// These attributes go with a plain body. No plain header can have their names.
const (
	idAttribute          = "ce_id"
	typeAttribute        = "ce_type"
	contentTypeAttribute = "content-type"
)

// plainBody returns m's payload, if AWS takes that as a body.
func plainBody(m *relay.Message) (string, error) {
	const otherwise = ", or leave the topic out of plain_body (Config.PlainBody)"
	body := string(m.Payload)
	switch {
	case body == "":
		return "", errors.New("the payload is empty, and AWS takes no empty body: give it a payload" + otherwise)
	case !isText(body):
		return "", errors.New("the payload is not UTF-8, or has a character that AWS refuses, such as NUL: encode it, for example as base64" + otherwise)
	}
	return body, nil
}

func plainAttributes(m *relay.Message) []cloudevents.Attribute {
	return []cloudevents.Attribute{
		{Name: idAttribute, Value: m.ID.String()},
		{Name: typeAttribute, Value: m.Type},
		{Name: contentTypeAttribute, Value: m.ContentType},
	}
}

// isText reports whether SQS takes all characters of s. SNS takes more, but its queues would not get them.
func isText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		control := r < ' ' && !strings.ContainsRune("\t\n\r", r)
		return control || r == '\ufffe' || r == '\uffff'
	})
}
