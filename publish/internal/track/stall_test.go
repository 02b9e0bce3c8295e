package track

import (
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestStallReportsWhatIsNewOnceAnHour(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var s Stall[string]
		before := time.Now()
		time.Sleep(time.Second)
		end := s.Begin("first")
		if s.Since(before) != nil || s.Since(time.Now()) == nil {
			t.Error("the batch shows from before its beginning, or not at all")
		}
		want := func(after time.Duration, gone int64, result error, due bool) {
			t.Helper()
			time.Sleep(after)
			called := false
			if err := s.Report(gone, func() error { called = true; return result }); called != due || !errors.Is(err, result) {
				t.Errorf("up to %d: got a report %v and the error %v, want %v", gone, called, err, due)
			}
		}
		want(0, 10, errors.New("no database"), true)
		want(0, 10, nil, true)
		want(time.Minute, 20, nil, false)
		want(time.Hour, 20, nil, true)
		want(time.Hour, 20, nil, false)
		if end(); s.Since(time.Now()) != nil {
			t.Error("a stored batch still shows")
		}
		want(0, 30, nil, true)
	})
}
