package conformance

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

var leaseCut = Scenario{
	Name:    "Lease/CutAtEveryStep",
	Promise: "Claim, Extend, Release and Surface can be repeated after losing the connection at any step",
	lanes:   1,
	run: func(t *trial) {
		var lease dialect.Lease
		t.cutAtEveryStep(operation{
			name:    "a claim",
			prepare: func() { t.enqueueAll(t.message("a")) },
			do: func(ctx context.Context, box *outbox.Outbox) error {
				// The lost session may still lock the lane, so retry.
				var err error
				t.await("lane 0 to be claimed", func() bool {
					var ok bool
					_, ok, err = box.Store().Claim(ctx, box.DB(), 0, holder, longTime)
					return ok || err != nil
				})
				return err
			},
		})
		t.cutAtEveryStep(operation{
			name:    "a renewal",
			prepare: func() { lease = t.hold() },
			do: func(ctx context.Context, box *outbox.Outbox) error {
				return refused(box.Store().Extend(ctx, box.DB(), lease, longTime))
			},
		})
		t.cutAtEveryStep(operation{
			name:    "a release",
			prepare: func() { lease = t.hold() },
			do: func(ctx context.Context, box *outbox.Outbox) error {
				return box.Store().Release(ctx, box.DB(), lease)
			},
		})
		t.cutAtEveryStep(operation{
			name: "a surfacing",
			prepare: func() {
				lease = t.hold()
				one, two := t.message("a"), t.message("")
				one.Delay, two.Delay = time.Microsecond, time.Microsecond
				t.enqueueAll(one, two)
				t.await("the scheduled messages to be due", func() bool {
					list := t.parkedOf(t.box)
					return len(list) == 2 && list[0].DueIn.V < 0 && list[1].DueIn.V < 0
				})
			},
			do: func(ctx context.Context, box *outbox.Outbox) error {
				// The lost session may still lock the rows, so retry.
				var err error
				t.await("the due messages to be ready", func() bool {
					var ok bool
					_, ok, err = box.Store().Surface(ctx, box.DB(), lease, 10)
					err = refused(ok, err)
					return err != nil || len(t.parkedOf(t.box)) == 0
				})
				return err
			},
		})
	},
}
