package receive_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

// A settle's rows have the time of its beginning, but show only once it commits.
func TestReplayWithNewIDsAwaitsASettle(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := newShipper(t)
		p.ship("k", "k")
		p.must(p.o.Store().Announce(t.Context(), p.o.DB(), "a relay", time.Minute))
		p.exec(`CREATE TABLE settling AS SELECT * FROM outbox_done WHERE seq = 2; DELETE FROM outbox_done WHERE seq = 2`)
		time.AfterFunc(time.Second, func() { p.exec(`INSERT INTO outbox_done SELECT * FROM settling`) })
		_, err := p.o.ReplayWith(t.Context(), outbox.Filter{Key: "k"}, outbox.ReplayOptions{NewIDs: true})
		p.must(err)
		time.Sleep(time.Minute)
		p.wantStepsByKey(map[string][]int{"k": {1, 2}})
	})
}
