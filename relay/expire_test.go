package relay_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// Until an expiry or a death is stored, a crash can bring its message back.
func TestKeyGoesOnOnlyAfterTheSettle(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		for _, how := range []string{"expires", "dies"} {
			withControls(t, 1, func(t *testing.T, c *controlled) {
				older := outbox.Message{Key: "k", Topic: how}
				if how == "expires" {
					older.Deadline = time.Now()
				}
				var messages []outbox.Message
				for range 50 {
					messages = append(messages, older, outbox.Message{Key: "k"})
				}
				ids := c.enqueue(t, c.o, messages...)
				b := &broker{ordered: ordered, answer: func(_ context.Context, m relay.Message) error {
					if m.Topic == "dies" {
						return relay.Permanent(errors.New("refused"))
					}
					for i := 1; i < len(ids); i += 2 {
						if state, _ := c.State(ids[i-1]); ids[i] == m.ID && state == outbox.Ready {
							t.Errorf("ordered %v: message %d was sent while the one that %s was still ready", ordered, i, how)
						}
					}
					return nil
				}}
				drain(t, c.o, b, relay.Config{OnDead: relay.PassKey})
				if len(b.got()) != 50 {
					t.Errorf("%d messages were published, want 50", len(b.got()))
				}
			})
		}
	}
}

func TestOneSettleExpiresTheFrontOfAKey(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		late := outbox.Message{Key: "k", Deadline: time.Now()}
		c.enqueue(t, c.o, slices.Repeat([]outbox.Message{late}, 100)...)
		ids := c.enqueue(t, c.o, outbox.Message{Key: "k"}, late)
		e := &events{}
		drain(t, c.o, &broker{answer: always(relay.Permanent(errors.New("refused")))}, relay.Config{Observer: e})
		if first := list[relay.Settled](e)[0]; first.Expired != 100 {
			t.Errorf("the first settle has %d expiries, want 100", first.Expired)
		}
		c.wantState(t, dialect.Held, ids[1])
	})
}

func TestRefusedExpiryHoldsItsKey(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.enqueue(t, c.o, outbox.Message{Key: "k", Deadline: time.Now()}, outbox.Message{Key: "k", Payload: []byte("1")})
		until := time.Now().Add(time.Minute)
		c.Fail = func(op string) error {
			if strings.HasPrefix(op, "settle") && time.Now().Before(until) {
				return dialect.ErrConstraint
			}
			return nil
		}
		b := &broker{}
		defer run(t, c.o, b, relay.Config{})()
		time.Sleep(50 * time.Second)
		b.wantAll(t, "orders", 0)
		time.Sleep(time.Minute)
		b.wantAll(t, "orders", 1)
	})
}
