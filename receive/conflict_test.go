package receive_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

var errDeadlock = errors.New("deadlock")

// deadlocking is an engine for which errDeadlock is a conflict.
type deadlocking struct{ dialect.Dialect }

func (d deadlocking) Classify(err error) dialect.Class {
	if errors.Is(err, errDeadlock) {
		return dialect.Conflict
	}
	return d.Dialect.Classify(err)
}

func TestBatchAndPositionSurviveAConflict(t *testing.T) {
	plain := outboxtest.New(t, outbox.Config{})
	var armed atomic.Bool
	db := sqlhook.Open(plain.DB(), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		records := strings.Contains(s.SQL, "INSERT") && strings.Contains(s.SQL, "outbox_inbox")
		if records && armed.Swap(false) {
			return errDeadlock
		}
		return nil
	}})
	t.Cleanup(func() { db.Close() })
	o, err := outbox.New(db, deadlocking{plain.Dialect()}, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	f := startOn(t, o, receive.Config{})
	f.must(f.move("", "0"))
	armed.Store(true)
	f.must(f.advance(0, 2))
	if armed.Load() {
		t.Fatal("the batch met no conflict")
	}
	if got := f.position().Offset; got != "2" {
		t.Errorf("got the offset %s, want 2", got)
	}
	f.wantSteps(2)
}
