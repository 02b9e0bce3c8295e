package cloudevents_test

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

func TestSequenceSortsAsText(t *testing.T) {
	for seq, want := range map[int64]string{9: "0000000000000000009", 10: "0000000000000000010", math.MaxInt64: "9223372036854775807"} {
		m := relay.Message{Seq: seq}
		attributes, err := cloudevents.Attributes("/shop", &m)
		if err != nil || !slices.Contains(attributes, cloudevents.Attribute{Name: "sequence", Value: want}) {
			t.Errorf("got %v, %v, want the sequence %s", attributes, err, want)
		}
		padded := string(cloudevents.Append(nil, "/shop", &m))
		if !strings.Contains(padded, want) {
			t.Errorf("got %s, want the sequence %s", padded, want)
		}
		for _, event := range []string{padded, strings.Replace(padded, want, strings.TrimLeft(want, "0"), 1)} {
			if got, err := cloudevents.Parse([]byte(event)); err != nil || got.Seq != seq {
				t.Errorf("%s: got the sequence %d, %v, want %d", event, got.Seq, err, seq)
			}
		}
	}
}
