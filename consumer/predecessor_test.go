package consumer_test

import (
	"context"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/relay"
)

// Revision 3 lists its parked predecessors. Revision 2 loses its content while revision 1 is handled.
func TestRemovedPredecessorIsNotHandled(t *testing.T) {
	for name, remove := range map[string]func(context.Context, *outbox.Outbox) error{
		"purged": func(ctx context.Context, o *outbox.Outbox) error {
			_, err := o.DB().ExecContext(ctx, "DELETE FROM outbox_done")
			return err
		},
		"erased": func(ctx context.Context, o *outbox.Outbox) error {
			_, err := o.Erase(ctx, "k")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, consumer.Config{Revisions: true})
			second := outbox.Filter{IDs: []uuid.UUID{steps("k", 2)[0].ID}}
			f.Use(func(ctx context.Context, m relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
				switch m.Revision {
				case 1:
					if _, err := f.Outbox().Discard(t.Context(), second, 0); err != nil {
						t.Error(err)
					}
					if err := remove(t.Context(), f.Outbox()); err != nil {
						t.Error(err)
					}
				case 2:
					t.Error("the removed message has reached the middleware")
				}
				return next(ctx)
			})
			f.deliver("revision 3 waits for revision 2", steps("k", 3, 1, 2)...)
			f.want("k", "1")
		})
	}
}
