package webhook

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// rememberStall outlasts the delays between the retries of a message that loses no attempts.
const rememberStall = 10 * time.Minute

// stalls remembers the messages whose request has lately failed slowly, by a timeout or by a late answer. The stored
// error would not show that, because a retry that gets no slot replaces it.
type stalls struct{ ids memo[struct{}] }

// history returns how the message of a call has fared.
func (s *stalls) history(ctx context.Context, m *relay.Message) history {
	if !passthrough.IsRetry(ctx) {
		return untried
	}
	if _, ok := s.ids.get(m.ID.String()); ok {
		return stalled
	}
	return retried
}

// watch makes a message's request, and notes whether it stalls.
func (s *stalls) watch(m *relay.Message, request func() error) error {
	began := time.Now()
	err := request()
	if err != nil && time.Since(began) >= slowAfter {
		s.ids.keep(m.ID.String(), struct{}{}, rememberStall)
	}
	return err
}
