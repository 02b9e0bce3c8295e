package relay_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// When only the write to the done table fails, messages still leave the outbox, and an event reports it.
func TestArchiveFails(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		id := m.enqueue(t, o, outbox.Message{Key: "a"})[0]
		m.failAlways("settle and archive", dialect.Missing)
		b, e := &broker{}, &events{}
		drain(t, o, b, relay.Config{Observer: e})
		if state, _ := m.State(id); state != "gone" || len(b.got()) != 1 {
			t.Errorf("state %s after %d publishes, want gone after 1", state, len(b.got()))
		}
		if count[relay.ArchiveFailed](e) != 1 {
			t.Errorf("%d ArchiveFailed events, want 1", count[relay.ArchiveFailed](e))
		}
		if gapsOf(t, m).Unkept == 0 {
			t.Error("the gap in the done table is not on record")
		}
	})
}

// A full disk is a transient error. If it blocks only the archive for a whole lease,
// messages leave unarchived.
func TestArchiveIsFull(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		id := m.enqueue(t, o, outbox.Message{Key: "a"})[0]
		m.failAlways("settle and archive", dialect.Transient)
		b, e := &broker{}, &events{}
		stop := run(t, o, b, relay.Config{Lease: 15 * time.Second, Observer: e})
		time.Sleep(10 * time.Second)
		if n := count[relay.ArchiveFailed](e); n > 0 {
			t.Errorf("%d ArchiveFailed events after 10s of transient errors, want none yet", n)
		}
		time.Sleep(time.Minute)
		stop()
		if state, _ := m.State(id); state != "gone" || len(b.got()) != 1 {
			t.Errorf("state %s after %d publishes, want gone after 1", state, len(b.got()))
		}
		if n := count[relay.ArchiveFailed](e); n != 1 {
			t.Errorf("%d ArchiveFailed events, want 1", n)
		}
	})
}

// An unknown error costs the copy only if it lasts. Then no lane waits for a minute, and none whose copies still fail.
func TestArchiveOutlastsAnUnknownError(t *testing.T) {
	inMemory(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
		var failing atomic.Bool
		m.Fail = func(op string) error {
			if op == "settle and archive" && failing.Load() {
				return classError(dialect.Other)
			}
			return nil
		}
		b := &broker{}
		stop := run(t, o, b, relay.Config{PollMin: 10 * time.Millisecond, PollMax: 10 * time.Millisecond})
		defer stop()
		const brief = 900 * time.Millisecond
		for i, step := range []struct {
			key          string
			after, fault time.Duration
			lost         bool
		}{
			{key: "a", fault: brief},
			{key: "a", fault: 5 * time.Second, lost: true},
			{key: "a", after: time.Minute, fault: brief, lost: true},
			{key: "b", fault: brief, lost: true},
			{key: "c", fault: brief, lost: true},
			{key: "a"},
			{key: "a", after: 20 * time.Second, fault: brief, lost: true},
			{key: "a"},
			{key: "a", after: 20 * time.Second, fault: brief},
		} {
			time.Sleep(step.after)
			failing.Store(step.fault > 0)
			id := m.enqueue(t, o, outbox.Message{Key: step.key})[0]
			time.Sleep(step.fault)
			failing.Store(false)
			time.Sleep(5 * time.Second)
			want := "done"
			if step.lost {
				want = "gone"
			}
			if state, _ := m.State(id); state != want || len(b.got()) != i+1 {
				t.Errorf("step %d: state %s after %d publishes, want %s after %d", i, state, len(b.got()), want, i+1)
			}
		}
	})
}
