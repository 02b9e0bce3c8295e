package conformance

import (
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
)

// belowSkew is a time that outlasts any stall, and that a wrong clock or time zone exceeds.
const belowSkew = 10 * time.Minute

// step is the coarsest step of a stored time.
func (t *trial) step() time.Duration { return t.target.Dialect.Capabilities().TimeStep }

// since returns the most that the database's clock can have advanced since began.
func (t *trial) since(began time.Time) time.Duration {
	took := time.Since(began)
	return took + took/100 + t.step() + 10*time.Millisecond // the clocks may run or tick apart
}

// pass lets at least d pass on both clocks.
func (t *trial) pass(d time.Duration) {
	began := time.Now()
	t.await(fmt.Sprint(d, " to pass"), func() bool { return time.Since(began) > d+t.step() })
}

// timetable notes when messages were tried.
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

// failures returns the number of tries and of distinct messages tried.
func (tt *timetable) failures() (tries, messages int) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	for _, all := range tt.tries {
		tries += len(all)
	}
	return tries, len(tt.tries)
}
