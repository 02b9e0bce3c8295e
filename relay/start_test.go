package relay_test

import (
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// awayFor makes the checks of the database fail for d.
func (m *memory) awayFor(d time.Duration, class dialect.Class) {
	back := time.Now().Add(d)
	m.OnInspect = func() error {
		if time.Now().Before(back) {
			return classError(class)
		}
		return nil
	}
}

func TestWaitForDatabase(t *testing.T) {
	inMemory(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b, e := &broker{}, &events{}
		ids := m.enqueue(t, o, outbox.Message{})
		m.awayFor(time.Hour, dialect.Transient)
		run(t, o, b, relay.Config{WaitForDatabase: true})() // a stop during the wait is no error
		stop := run(t, o, b, relay.Config{WaitForDatabase: true, Observer: e})
		defer stop()
		time.Sleep(time.Hour - time.Second)
		if erred := list[relay.Erred](e); len(erred) == 0 || erred[0].Op != "check" || count[relay.Started](e)+len(b.got()) > 0 {
			t.Errorf("during the wait, the relay reported %d failures and published %d messages; want only failed checks", len(erred), len(b.got()))
		}
		time.Sleep(7 * time.Second)
		b.wantAccepted(t, ids...)
	})
}

func TestStartFailsAtOnce(t *testing.T) {
	for class, wait := range map[dialect.Class]bool{dialect.Transient: false, dialect.Other: true, dialect.Missing: true} {
		inMemory(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.awayFor(time.Millisecond, class)
			err := newRelay(t, o, &broker{}, relay.Config{WaitForDatabase: wait, UntilEmpty: true}).Run(t.Context())
			if !errors.Is(err, classError(class)) {
				t.Errorf("with WaitForDatabase %v, Run returned %v, want the error of class %v", wait, err, class)
			}
		})
	}
}
