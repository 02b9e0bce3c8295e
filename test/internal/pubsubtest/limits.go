package pubsubtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
)

// A Refusal is an error as Google's APIs send it.
type Refusal struct {
	Code    int    `json:"code"`
	Status  string `json:"status"`
	Message string `json:"message"`
}

func invalid(format string, args ...any) *Refusal {
	return &Refusal{http.StatusBadRequest, "INVALID_ARGUMENT", fmt.Sprintf(format, args...)}
}

// judge returns the refusal of a request that breaks a limit of Pub/Sub, or nil. It shares no number with the publisher.
func judge(path string, body []byte) *Refusal {
	var request struct {
		Messages           []Message
		AckDeadlineSeconds int
	}
	_ = json.Unmarshal(body, &request) // the emulator refuses bad JSON
	switch verb := path[strings.LastIndex(path, ":")+1:]; {
	case verb == "publish" && len(body) > 10<<20, (verb == "acknowledge" || verb == "modifyAckDeadline") && len(body) > 512<<10:
		return invalid("the request has %d bytes", len(body))
	case request.AckDeadlineSeconds < 0, request.AckDeadlineSeconds > 600:
		return invalid("the deadline is %d seconds", request.AckDeadlineSeconds)
	case len(request.Messages) > 1000:
		return invalid("the request has %d messages", len(request.Messages))
	}
	size := 0
	for _, m := range request.Messages {
		size += len(m.Data) + len(m.OrderingKey)
		switch {
		case m.OrderingKey != request.Messages[0].OrderingKey:
			return &Refusal{http.StatusBadRequest, "FAILED_PRECONDITION", "the request has several ordering keys"}
		case len(m.OrderingKey) > 1024:
			return invalid("an ordering key has %d bytes", len(m.OrderingKey))
		case len(m.Attributes) > 100:
			return invalid("a message has %d attributes", len(m.Attributes))
		}
		for name, value := range m.Attributes {
			size += len(name) + len(value)
			switch {
			case name == "", len(name) > 256, strings.HasPrefix(strings.ToLower(name), "goog"):
				return invalid("an attribute has the name %q", name)
			case len(value) > 1024:
				return invalid("an attribute's value has %d bytes", len(value))
			}
		}
	}
	if size > 10_000_000 {
		return invalid("the messages have %d bytes", size)
	}
	return nil
}
