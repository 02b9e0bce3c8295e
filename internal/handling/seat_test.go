package handling_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/handling"
)

func TestSeatIsFreeAfterItsLastRun(t *testing.T) {
	var s handling.Seat
	var runs []func()
	for range 2 {
		leave, err := handling.TakeSeat(&s, "billing")
		if err != nil {
			t.Fatal(err)
		}
		runs = append(runs, leave)
	}
	for ended, leave := range runs {
		if _, err := handling.TakeSeat(&s, "rival"); err == nil {
			t.Fatalf("a rival got the seat after %d of 2 runs had ended", ended)
		}
		leave()
	}
	if _, err := handling.TakeSeat(&s, "rival"); err != nil {
		t.Error(err)
	}
}
