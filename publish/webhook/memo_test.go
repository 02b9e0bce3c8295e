package webhook

import (
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestMemoKeepsOnlyWhatLasts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var m memo[int]
		m.keep("lasting", 0, 24*time.Hour)
		m.keep("lasting", 0, 0)
		for i := range 10_000 {
			m.keep(fmt.Sprint(i), i, time.Second)
			time.Sleep(time.Second)
		}
		if _, ok := m.get("lasting"); !ok || len(m.entries) > 100 {
			t.Errorf("%d entries, with the lasting one = %v; want that and the last minute's", len(m.entries), ok)
		}
	})
}
