package rig

import (
	"bytes"
	"fmt"
	"maps"
	"strconv"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// Differences lists what changed in transit. It treats nil and empty payloads as equal.
func Differences(sent, got *outbox.Message) []string {
	var found []string
	compare := func(what string, sent, got any, same bool) {
		if !same {
			found = append(found, fmt.Sprintf("%s was sent as %s and arrived as %s", what, Quote(sent), Quote(got)))
		}
	}
	compare("topic", sent.Topic, got.Topic, sent.Topic == got.Topic)
	compare("key", sent.Key, got.Key, sent.Key == got.Key)
	compare("having a key", sent.HasKey(), got.HasKey(), sent.HasKey() == got.HasKey())
	compare("type", sent.Type, got.Type, sent.Type == got.Type)
	compare("content type", sent.ContentType, got.ContentType, sent.ContentType == got.ContentType)
	compare("payload", sent.Payload, got.Payload, bytes.Equal(sent.Payload, got.Payload))
	compare("revision", strconv.FormatInt(sent.Revision, 10), strconv.FormatInt(got.Revision, 10), sent.Revision == got.Revision)
	compare("headers", sent.Headers, got.Headers, maps.Equal(sent.Headers, got.Headers))
	return found
}

// Quote formats a value for a failure message. It shortens a large value and adds its size.
func Quote(v any) string {
	const most = 200
	var s string
	switch v := v.(type) {
	case bool:
		return strconv.FormatBool(v)
	case []byte:
		s = fmt.Sprintf("%q", v[:min(len(v), most)])
		if len(v) > most {
			return fmt.Sprintf("%s… (%d bytes)", s, len(v))
		}
	default:
		s = fmt.Sprintf("%q", v)
	}
	if len(s) > 4*most {
		return fmt.Sprintf("%s (%d characters)", text.Clip(s, 4*most), len(s))
	}
	return s
}
