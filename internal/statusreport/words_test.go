package statusreport

import (
	"strings"
	"testing"
)

func TestWords(t *testing.T) {
	producer, consumer := Words{}, Words{Handlers: true}
	for stored, want := range map[string]string{
		"topic is set aside: its publishes are slow or fail":    "type is set aside: its handler is slow or fails",
		"topic is set aside: its destination asked for a pause": "type is set aside: its handler asked for a pause",
		"topic is set aside: no such topic":                     "type is set aside: no such topic",
		"refused: topic is set aside":                           "refused: topic is set aside",
	} {
		if got := consumer.Reason(stored); got != want {
			t.Errorf("a consumer shows %q, want %q", got, want)
		}
		if got := producer.Reason(stored); got != stored {
			t.Errorf("a producer shows %q, want %q", got, stored)
		}
	}
	if got := consumer.Finding(StrandedText); strings.Contains(got, "relay") {
		t.Errorf("a consumer's finding names a relay: %s", got)
	}
}
