package statusreport

import (
	"strings"
	"testing"
)

func TestWords(t *testing.T) {
	producer, consumer := Words{}, Words{Handlers: true}
	if got := producer.Finding(StrandedText); got != StrandedText {
		t.Errorf("a producer's finding is %q, want it unchanged", got)
	}
	if got := consumer.Finding(StrandedText); strings.Contains(got, "relay") {
		t.Errorf("a consumer's finding names a relay: %s", got)
	}
}
