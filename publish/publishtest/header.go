package publishtest

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/relay"
)

var headerScenarios = []Scenario{
	{
		Name:    "Header/TextSurvives",
		Promise: "every header that Enqueue takes arrives, name and value as they were, and stands for nothing else at the broker",
		run:     textSurvives,
	},
	{
		Name:    "Header/ControlsSurviveOrAreRefused",
		Promise: "a header with line breaks, NUL or invalid UTF-8 arrives as it was, or its message alone is refused for good",
		run:     controlsSurvive,
	},
	{
		Name:    "Header/DefaultLimitFits",
		Promise: "headers as large as Enqueue takes by default arrive",
		run:     limitFits,
	},
}

func textSurvives(t *trial) {
	p, topic := t.publisher(), t.Topic()
	m := t.OddHeaders(topic)
	twin := t.Message(topic, "twin")
	twin.Headers = map[string]string{"Nats-Msg-Id": "same", "message-id": "evil"}
	t.accept(p, m)
	t.accept(p, twin)
	t.awaitAll(topic, m, twin)
}

func controlsSurvive(t *trial) {
	p, topic := t.publisher(), t.Topic()
	var ms []relay.Message
	for name, value := range map[string]string{
		"crlf": "a\r\nX-Evil: 1\r\n\r\nbody", "lf": "a\nb", "cr": "a\rb", "nul": "a\x00b", "binary": "\xff\xfe\x80", "half": "\xc3",
		"surrogate": "\xed\xa0\x80", "break in\r\nX-Evil: name": "v", "space in name": "v", "": "empty name", "colon:": "v", "näme": "v", "n\x00": "v",
	} {
		m := t.Message(topic, "key "+fmt.Sprint(len(ms)))
		m.Headers = map[string]string{name: value, "beside": "it"}
		ms = append(ms, m)
	}
	plain := t.Message(topic, "plain")
	ms = append(ms, plain)
	var accepted []relay.Message
	for i, err := range t.undisturbed(p, ms...) {
		switch {
		case err == nil:
			accepted = append(accepted, ms[i])
		case ms[i].ID == plain.ID:
			t.Errorf("a message without headers, in the same call, was not accepted: %v", err)
		case !relay.IsPermanent(err):
			t.Errorf("headers %q failed with an error that a relay retries; want a permanent one: %v", ms[i].Headers, err)
		}
	}
	t.awaitAll(topic, accepted...)
	if got := t.allArrived(topic); len(got) > len(accepted) {
		t.Errorf("%d messages were accepted and %d arrived", len(accepted), len(got))
	}
}

func limitFits(t *trial) {
	p, topic := t.publisher(), t.Topic()
	large, many := t.Message(topic, "large"), t.Message(topic, "many")
	large.Headers = map[string]string{"large": strings.Repeat("ü", 8000)} // 16 KiB as JSON, with the name
	many.Headers = make(map[string]string)
	for i := range 500 {
		many.Headers[fmt.Sprintf("header%d", i)] = "0123456789"
	}
	t.accept(p, large, many)
	t.awaitAll(topic, large, many)
}
