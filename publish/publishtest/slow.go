package publishtest

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

var slowScenarios = []Scenario{
	{
		Name:    "Slow/ContextEndIsAnError",
		Promise: "when a call times out before a slow broker has answered, Publish returns soon and accepts nothing, and the messages can be tried again",
		Needs:   []Need{Stalling},
		run: func(t *trial) {
			slow(t, 2, 5, 100, func() (context.Context, context.CancelFunc) { return context.WithTimeout(t.Ctx, shortCall) })
		},
	},
	{
		Name:    "Slow/LeaseLostIsAnError",
		Promise: "when a call is cancelled, as by a lost lease, before a slow broker has answered, Publish returns soon and accepts nothing",
		Needs:   []Need{Stalling},
		run: func(t *trial) {
			slow(t, 1, 5, 100, func() (context.Context, context.CancelFunc) {
				ctx, cancel := context.WithCancel(t.Ctx)
				time.AfterFunc(shortCall, cancel)
				return ctx, cancel
			})
		},
	},
	{
		Name:    "Slow/FullBuffersBlockNobody",
		Promise: "when a broker takes no more bytes and all buffers are full, a call still ends with its context",
		Needs:   []Need{Stalling},
		run: func(t *trial) {
			slow(t, 1, 40, 200<<10, func() (context.Context, context.CancelFunc) { return context.WithTimeout(t.Ctx, shortCall) })
		},
	},
}

// slow freezes the broker and checks that no call of n messages succeeds, however many times it is
// tried. Then it resumes the broker and delivers the messages.
func slow(t *trial, times, n, size int, limited func() (context.Context, context.CancelFunc)) {
	p, stall, resume := t.stalling()
	topic := t.Topic()
	t.accept(p, t.messages(topic, 1)...)
	ms := t.messages(topic, n)
	for i := range ms {
		ms[i].ContentType, ms[i].Payload = "application/octet-stream", make([]byte, size)
	}
	stall()
	for range times {
		ctx, cancel := limited()
		errs := t.call(ctx, p, ms...)
		cancel()
		for i, err := range errs {
			switch {
			case err == nil:
				t.Errorf("message %d was accepted although the broker had not answered", i+1)
			case relay.IsPermanent(err):
				t.Errorf("message %d was refused for good although only the broker was slow: %v", i+1, err)
			}
			ms[i].Attempt++
		}
	}
	resume()
	// A slow broker may never take megabytes within one call's timeout.
	const callBytes = 256 << 10
	for part := range slices.Chunk(ms, callBytes/size) {
		t.deliver(p, part...)
	}
	t.awaitAll(topic, ms...)
}
