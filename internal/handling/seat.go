package handling

import (
	"fmt"
	"sync"
)

// A Seat keeps consumers with different names from running on one outbox. The outbox embeds it under an unexported name.
type Seat struct {
	mu   sync.Mutex
	name string
	runs int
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
