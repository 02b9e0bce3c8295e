package conformance

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

// Package delivery tests the rules. This test checks that they get what the producers and the broker saw.
func TestJudge(t *testing.T) {
	tr := &trial{broker: newBroker()}
	message := func(f fate, key string, revision int64) relay.Message {
		m := outbox.Message{ID: uuid.New(), Key: key, Revision: revision}
		tr.record(f, m)
		return relay.Message{Message: m}
	}
	first, second, twice := message(committed, "a", 1), message(committed, "a", 2), message(committed, "", 0)
	altered, replayed := message(committed, "b", 1), first
	altered.Topic, replayed.Replay = "another", 1
	message(committed, "lost", 1)
	tr.broker.mayRepeat[second.ID]++
	for _, m := range []relay.Message{
		second, first, second, replayed, twice, twice, altered,
		message(rolledBack, "", 0), message(withdrawn, "", 0), message(inDoubt, "", 0),
	} {
		tr.broker.accept("r", &m)
	}
	v := tr.judge()
	var got []string
	for _, line := range v.Summary() {
		count, _, _ := strings.Cut(line, ":")
		got = append(got, count)
	}
	want := []string{"1 altered", "1 duplicated", "1 lost", "1 out of order", "2 unexpected"}
	if !slices.Equal(got, want) || v.Recovered != 1 || v.Explained != 1 {
		t.Errorf("got %q, %d recovered and %d explained, want %q, 1 and 1", v.Summary(), v.Recovered, v.Explained, want)
	}
}

func TestSumTellsApart(t *testing.T) {
	base := outbox.Message{ID: uuid.UUID{1}, Topic: "t", Key: "k", Type: "y", ContentType: "c", Payload: []byte("p"), Headers: map[string]string{"a": "b"}, Revision: 1}
	same := base
	same.Payload, same.Headers = []byte("p"), map[string]string{"a": "b"}
	if sumOf(&base) != sumOf(&same) {
		t.Fatal("equal messages have different sums")
	}
	seen := map[[32]byte]string{sumOf(&base): "base"}
	for name, change := range map[string]func(m *outbox.Message){
		"id":                    func(m *outbox.Message) { m.ID[0]++ },
		"topic":                 func(m *outbox.Message) { m.Topic = "T" },
		"key's case":            func(m *outbox.Message) { m.Key = "K" },
		"key's trailing space":  func(m *outbox.Message) { m.Key = "k " },
		"no key":                func(m *outbox.Message) { m.Key = "" },
		"empty key":             func(m *outbox.Message) { m.Key, m.EmptyKey = "", true },
		"type":                  func(m *outbox.Message) { m.Type = "Y" },
		"content type":          func(m *outbox.Message) { m.ContentType = "C" },
		"default content type":  func(m *outbox.Message) { m.ContentType = "" },
		"payload":               func(m *outbox.Message) { m.Payload = []byte("q") },
		"nil payload":           func(m *outbox.Message) { m.Payload = nil },
		"empty payload":         func(m *outbox.Message) { m.Payload = []byte{} },
		"no headers":            func(m *outbox.Message) { m.Headers = nil },
		"header's value":        func(m *outbox.Message) { m.Headers = map[string]string{"a": "c"} },
		"header's name":         func(m *outbox.Message) { m.Headers = map[string]string{"A": "b"} },
		"revision":              func(m *outbox.Message) { m.Revision = 2 },
		"key moved to the type": func(m *outbox.Message) { m.Key, m.Type = "", "ky" },
	} {
		m := base
		change(&m)
		sum := sumOf(&m)
		if other, ok := seen[sum]; ok {
			t.Errorf("%q has the same sum as %q", name, other)
		}
		seen[sum] = name
	}
}
