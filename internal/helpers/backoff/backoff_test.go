package backoff

import (
	"testing"
	"time"
)

func TestDelays(t *testing.T) {
	lowest, highest := Dice(func(time.Duration) time.Duration { return 0 }), Dice(func(n time.Duration) time.Duration { return n - 1 })
	for _, c := range []struct {
		n                 int
		ceiling, from, to time.Duration
	}{
		{0, 40, 30, 50},
		{1, 40, 30, 50},
		{2, 80, 60, 100},
		{3, 100, 75, 100},
		{1 << 30, 100, 75, 100},
	} {
		if got, from, to := Ceiling(c.n, 40, 100), lowest.Delay(c.n, 40, 100), highest.Delay(c.n, 40, 100); got != c.ceiling || from != c.from || to != c.to {
			t.Errorf("delay %d has the ceiling %d and lasts %d to %d, want %+v", c.n, got, from, to, c)
		}
	}
}
