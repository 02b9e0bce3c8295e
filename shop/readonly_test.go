package shop

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestCheckReplacesReadOnlySessions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := runOne(t, Config{}, func(e *Entry) {
			e.DB.SetMaxOpenConns(1)
			if _, err := e.DB.ExecContext(t.Context(), "PRAGMA query_only = 1"); err != nil {
				t.Fatal(err)
			}
		})
		time.Sleep(10 * time.Second) // in virtual time
		if err := s.Status()[0].Err; err != nil {
			t.Errorf("the outbox is not served: %v", err)
		}
	})
}
