package relay_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// retriesAmong counts the retries that are part of a consumer's backlog, and the other retries.
func retriesAmong(m *memory, ids []uuid.UUID) (backlog, others int) {
	for _, id := range ids {
		state, row := m.State(id)
		switch {
		case state != dialect.Retry:
		case frozen.AwaitsTurn(row.Reason):
			backlog++
		default:
			others++
		}
	}
	return backlog, others
}

// A receiver's limit must hold despite occasional errors, but not during an outage.
func TestOnlyAnOutageEmptiesTheBacklog(t *testing.T) {
	level.Large(t)
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, typed("mail", 2000)...)
		var calls, failures atomic.Int64
		var down atomic.Bool
		s := &service{calls: 1, broker: &broker{answer: func(context.Context, relay.Message) error {
			time.Sleep(2 * time.Second)
			if calls.Add(1)%10 != 0 && !down.Load() {
				return nil
			}
			failures.Add(1)
			return errAway
		}}}
		defer run(t, o, s, sixteen)()

		time.Sleep(time.Minute)
		backlog, others := retriesAmong(m, ids)
		if backlog == 0 || int64(others) > failures.Load() {
			t.Errorf("after %d errors, %d retries count and %d do not; want only the failed ones left out", failures.Load(), backlog, others)
		}

		down.Store(true)
		time.Sleep(time.Minute)
		backlog, others = retriesAmong(m, ids)
		if backlog > 0 {
			t.Errorf("a minute into an outage, %d retries count and %d do not; want none to count", backlog, others)
		}
	})
}
