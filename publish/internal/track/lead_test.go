package track

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestLeads(t *testing.T) {
	for name, c := range map[string]struct {
		offsets  string
		apart    time.Duration
		stranger bool
	}{
		"a group that keeps advancing":    {"123", 5 * time.Second, true},
		"a failover and its late answers": {"12", 5 * time.Second, false},
		"a long repair":                   {"11111", 5 * time.Second, false},
		"late acknowledgements":           {"12345", time.Millisecond, false},
		"failovers that others have seen": {"12345", 24 * time.Hour, false},
	} {
		bubble.Test(t, func(t *testing.T) {
			var leads Leads
			stranger := false
			for _, offset := range c.offsets {
				stranger = leads.Add(string(offset)) || stranger
				time.Sleep(c.apart)
			}
			if stranger != c.stranger {
				t.Errorf("%s: got %v, want %v", name, stranger, c.stranger)
			}
		})
	}
}
