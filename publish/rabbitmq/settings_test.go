package rabbitmq

import (
	"strings"
	"testing"
)

// These refusals come from servers that the integration tests do not run.
func TestSettingsFromRefusals(t *testing.T) {
	differs := func(name, current string) string {
		return "PRECONDITION_FAILED - inequivalent arg '" + name + "' for queue 'q' in vhost '/': received none but current is " + current
	}
	for _, c := range []struct {
		refusals               []string
		version, kind, finding string
	}{
		{[]string{differs("durable", "'false'")}, "4.0.5", "quorum", "not durable"},
		{[]string{differs("x-delayed-retry-type", "the value 'all' of type 'longstr'")}, "4.3.0", "quorum", "x-delayed-retry-type"},
		{[]string{differs("x-delayed-retry-type", "the value 'disabled' of type 'longstr'")}, "4.3.0", "quorum", ""},
		{[]string{differs("x-delivery-limit", "'-1'")}, "3.13.7", "quorum", "RabbitMQ 3"},
		{[]string{differs("x-delivery-limit", "'-1'")}, "4.0.5", "quorum", ""},
		{[]string{differs("x-queue-type", "none")}, "3.13.7", "classic", ""},
		{[]string{differs("x-queue-type", "'stream'"), "new words"}, "5.0.0", "stream", "cannot check"},
		{[]string{"new words"}, "5.0.0", "", "cannot check"},
	} {
		s := settings{args: queueArgs(), shown: make(map[string]bool)}
		for _, refusal := range c.refusals {
			if !s.adopt(refusal) {
				s.giveUp(refusal)
			}
		}
		got := append(s.flaws(c.version), s.risks()...)
		if s.kind() != c.kind || len(got) != min(len(c.finding), 1) || !strings.Contains(strings.Join(got, ""), c.finding) {
			t.Errorf("%q: got the type %q and %q, want %q and %q", c.refusals, s.kind(), got, c.kind, c.finding)
		}
	}
}
