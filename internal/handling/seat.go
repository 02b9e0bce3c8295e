package handling

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
)

// A Seat keeps consumers with different names from running on one outbox, and knows their jobs. The outbox embeds it under an unexported name.
type Seat struct {
	mu   sync.Mutex
	name string
	runs int
	jobs atomic.Pointer[map[string]bool] // by type
}

func (s *Seat) seat() *Seat { return s }

// TakeSeat seats a run of the named consumer until leave is called. It fails while another consumer has the seat.
func TakeSeat(outbox interface{ seat() *Seat }, name string) (leave func(), err error) {
	s := outbox.seat()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runs > 0 && s.name != name {
		return nil, fmt.Errorf("%q runs on the same outbox, so each would get only some messages: give each its own outbox", s.name)
	}
	s.name = name
	s.runs++
	return s.leave, nil
}

func (s *Seat) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs--
}

// AnyType stands for all types in [ExpectJobs]. No message has it.
const AnyType = ""

// ExpectJobs says that what is enqueued through the outbox with a type is meant for its consumer.
func ExpectJobs(outbox interface{ seat() *Seat }, messageType string) {
	s := outbox.seat()
	s.mu.Lock()
	defer s.mu.Unlock()
	next := map[string]bool{messageType: true}
	if old := s.jobs.Load(); old != nil {
		maps.Copy(next, *old)
	}
	s.jobs.Store(&next)
}

// IsJob reports whether [ExpectJobs] was called for a type.
func IsJob(outbox interface{ seat() *Seat }, messageType string) bool {
	jobs := outbox.seat().jobs.Load()
	return jobs != nil && ((*jobs)[AnyType] || (*jobs)[messageType])
}
