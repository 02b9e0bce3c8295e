package relay_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/relay"
)

func gapsOf(t *testing.T, m *memory) control.Gaps {
	t.Helper()
	gaps, err := control.ReadGaps(t.Context(), m, nil)
	if err != nil {
		t.Fatal(err)
	}
	return gaps
}

func TestPurgeMarksFirstAndOnce(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		swaps, refuses := 0, false
		m.Fail = func(op string) error {
			if op != "swap" {
				return nil
			}
			swaps++
			if refuses {
				return classError(dialect.Transient)
			}
			return nil
		}
		// after changes the store, lets some rounds pass, and returns their writes and the rows that are left.
		after := func(change func()) (writes, left int) {
			m.Mu.Lock()
			swaps = 0
			change()
			m.Mu.Unlock()
			time.Sleep(5 * time.Minute)
			m.Mu.Lock()
			defer m.Mu.Unlock()
			return swaps, m.OldRows
		}
		defer run(t, o, new(broker), relay.Config{})()
		after(func() {})
		if writes, _ := after(func() {}); writes != 0 {
			t.Errorf("%d writes with nothing to purge", writes)
		}
		if _, left := after(func() { m.OldRows, refuses = 5500, true }); left != 5500 {
			t.Errorf("%d rows are left, want all while the mark cannot be stored", left)
		}
		began := m.Now()
		if writes, left := after(func() { refuses = false }); writes != 1 || left != 0 {
			t.Errorf("%d writes have left %d rows, want one write and no row", writes, left)
		}
		if mark := time.UnixMicro(gapsOf(t, m).Purged).Add(day); mark.Before(began) || mark.After(m.Now()) {
			t.Errorf("the mark is a day before %v, want a day before the purge, which came after %v", mark, began)
		}
	})
}

// However briefly a relay runs, no message leaves unrecorded before the gap is on record.
func TestNoRetentionIsReportedFirst(t *testing.T) {
	for _, on := range []func(*testing.T, int, func(*testing.T, *memory, *outbox.Outbox)){inMemory, listed} {
		on(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			cfg := relay.Config{Retention: relay.NoRetention}
			m.failAlways("clock", dialect.Transient) // a report needs the time
			id := m.enqueue(t, o, outbox.Message{Key: "a"})[0]
			drain(t, o, new(broker), cfg)
			if state, _ := m.State(id); state != "done" || gapsOf(t, m).Unkept != 0 {
				t.Errorf("the message is %s, want it kept while the gap cannot be recorded", state)
			}
			m.Fail = nil
			defer run(t, o, new(broker), cfg)()
			for range 20 {
				id = m.enqueue(t, o, outbox.Message{Key: "a"})[0]
				time.Sleep(20 * time.Second)
				if state, _ := m.State(id); state != "gone" || gapsOf(t, m).Unkept < m.Now().UnixMicro() {
					t.Fatalf("the message is %s at %v, and the gaps are %+v", state, m.Now(), gapsOf(t, m))
				}
			}
		})
	}
}
