package receive_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/deadlock"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// startHooked starts a receiver that calls before ahead of each statement. That may return [deadlock.Err].
func startHooked(t *testing.T, before func(sqlhook.Statement) error) *fixture {
	t.Helper()
	plain := outboxtest.New(t, outbox.Config{})
	db := sqlhook.Open(plain.DB(), sqlhook.Hooks{Before: before})
	t.Cleanup(func() { db.Close() })
	o, err := outbox.New(db, deadlock.Allow(plain.Dialect()), outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return startOn(t, o, receive.Config{})
}

func TestBatchAndPositionSurviveAConflict(t *testing.T) {
	var armed atomic.Bool
	f := startHooked(t, func(s sqlhook.Statement) error {
		records := strings.Contains(s.SQL, "INSERT") && strings.Contains(s.SQL, "outbox_inbox")
		if records && armed.Swap(false) {
			return deadlock.Err
		}
		return nil
	})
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
