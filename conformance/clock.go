package conformance

import (
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
)

// belowSkew is a tolerance for times: longer than any stall, but shorter than the error of a wrong clock or time zone.
const belowSkew = 10 * time.Minute

// resolution returns the precision with which the engine stores times.
func (t *trial) resolution() time.Duration { return t.target.Dialect.Capabilities().TimeStep }

// since returns an upper bound on how far the database's clock has advanced since began.
func (t *trial) since(began time.Time) time.Duration {
	took := time.Since(began)
	return took + took/100 + t.resolution() + 10*time.Millisecond // allow for drift and rounding
}

// pass waits until at least d has passed on the program's clock and on the database's.
func (t *trial) pass(d time.Duration) {
	began := time.Now()
	t.await(fmt.Sprint(d, " to pass"), func() bool { return time.Since(began) > d+t.resolution() })
}

// timetable records when each message was tried.
type timetable struct {
	mu    sync.Mutex
	tries map[uuid.UUID][]attempt
}

type attempt struct{ began, ended time.Time }

// of wraps a reaction to record its times.
func (tt *timetable) of(react reaction) reaction {
	return func(c *call) error {
		began := time.Now()
		err := react(c)
		tt.mu.Lock()
		defer tt.mu.Unlock()
		if tt.tries == nil {
			tt.tries = make(map[uuid.UUID][]attempt)
		}
		tt.tries[c.message.ID] = append(tt.tries[c.message.ID], attempt{began, time.Now()})
		return err
	}
}

// first returns when the first try of a message began.
func (tt *timetable) first(id uuid.UUID) time.Time {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	return tt.tries[id][0].began
}

// counts returns the number of tries and of distinct messages tried.
func (tt *timetable) counts() (tries, messages int) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	for _, all := range tt.tries {
		tries += len(all)
	}
	return tries, len(tt.tries)
}
