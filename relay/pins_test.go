package relay_test

import (
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

// reference makes a foreign key refer to exactly these messages.
func (m *memory) reference(ids ...uuid.UUID) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Referenced = make(map[[16]byte]bool)
	for _, id := range ids {
		m.Referenced[id] = true
	}
}

func (m *memory) wantState(t *testing.T, want string, ids ...uuid.UUID) {
	t.Helper()
	for i, id := range ids {
		if got, _ := m.State(id); got != want {
			t.Fatalf("message %d is %s, want %s", i, got, want)
		}
	}
}

func TestPinnedMessagesStopNoOthers(t *testing.T) {
	eachPublisher(t, func(t *testing.T, b *broker, p relay.Publisher) {
		m, e := newMemory(1), &events{}
		o := m.open(t)
		ids := m.enqueue(t, o, append(keyed("a", 40), keyed("a", 40)...)...)
		m.reference(ids[:25]...) // more than a batch, in rows and in bytes
		defer run(t, o, p, relay.Config{Batch: 10, BatchBytes: 20, Observer: e})()
		time.Sleep(time.Second)
		m.wantState(t, "done", ids[25:]...)
		time.Sleep(5 * time.Minute)
		m.wantState(t, "ready", ids[:25]...)
		m.reference()
		time.Sleep(time.Minute)
		m.wantState(t, "done", ids...)
		if published, pinned := len(b.got()), count[relay.Pinned](e); published != 80 || pinned != 25 {
			t.Errorf("got %d publishes and %d Pinned events, want 80 and 25", published, pinned)
		}
	})
}

func TestPinnedFailureKeepsItsKeyInOrder(t *testing.T) {
	eachPublisher(t, func(t *testing.T, b *broker, p relay.Publisher) {
		m := newMemory(1)
		o := m.open(t)
		ids := m.enqueue(t, o, outbox.Message{Key: "k"}, outbox.Message{Key: "k"})
		first, began := ids[0], time.Now()
		m.reference(first)
		b.answer = failingIf(errors.New("not now"), func(msg relay.Message) bool { return msg.ID == first && time.Since(began) < time.Minute })
		defer run(t, o, p, relay.Config{})()
		time.Sleep(5 * time.Second)
		later := m.enqueue(t, o, outbox.Message{Key: "k"}, outbox.Message{Key: "other"})
		time.Sleep(5 * time.Second)
		m.wantState(t, "done", later[1])
		time.Sleep(2 * time.Minute)
		b.published(t, "k", append(ids, later[0]))
	})
}
