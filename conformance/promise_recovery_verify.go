package conformance

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/receive"
)

var verifyCountsEveryFate = Scenario{
	Name:    "Verify/CountsEveryFate",
	Promise: "verify counts and names each message that is ignored, dead, discarded, waiting or missing, and says all handled only if none of the last four is",
	lanes:   2,
	run: func(t *trial) {
		l := t.link()
		good := l.next("handled", "handled", "", "ignored", "other topic")
		good[3].Type, good[4].Topic = ignored.Type, "other"
		l.deliver(l.publish(good...)[:4]...)
		t.expect("messages replayed", t.replay(withIDs(good[0].ID)), 1)
		l.publish()
		l.send(l.next("never published")...)
		t.expect("messages discarded", t.discard(inStates(outbox.Ready)), 1)
		want := receive.VerifyResult{Published: 4, Handled: 3, Ignored: 1}
		l.expectVerdict("with nothing amiss", receive.AllHandled, want)

		lost := l.ship("lost")
		l.shift(-10*time.Minute, lost...)
		l.countNone()
		want.Published, want.Unknown = 5, 1
		l.expectVerdict("with a message that is older than the consumer", receive.CannotKnow, want)
		l.ageConsumer()
		l.countNone()
		want.Missing, want.Unknown = 1, 0
		l.expectVerdict("with a lost message", receive.NotHandled, want)
		l.expectCatchUp("with a lost message", receive.CatchUpOptions{}, receive.CatchUpResult{Published: 5, Filled: 1})
		want.Missing, want.Waiting = 0, 1
		l.expectVerdict("before a stored message is handled", receive.CannotKnow, want)

		bad := l.next("dead", "dead", "discarded")
		bad[0].Type, bad[2].Type = fatal.Type, fatal.Type
		l.deliver(l.publish(bad...)...)
		want.Published, want.Handled, want.Dead = 8, 4, 2
		l.expectVerdict("with dead messages", receive.NotHandled, want)
		discard := func(m outbox.Message) {
			n, err := l.to.Discard(t.ctx, withIDs(m.ID), 0)
			t.must(err, "discard")
			t.expect("messages discarded", n, 1)
		}
		discard(bad[2])
		named := make(map[uuid.UUID]receive.State)
		_, err := l.tryVerify(receive.VerifyOptions{Unhandled: func(m receive.Unhandled) error {
			named[m.ID] = m.State
			return nil
		}})
		t.must(err, "verify")
		states := map[uuid.UUID]receive.State{good[3].ID: receive.Ignored, bad[0].ID: receive.Dead, bad[1].ID: receive.Waiting, bad[2].ID: receive.Discarded}
		if !maps.Equal(named, states) {
			t.error("verify names the messages %v, want %v", named, states)
		}
		discard(bad[0])
		l.deliver()
		l.expectVerdict("with discarded messages", receive.NotHandled, receive.VerifyResult{Published: 8, Handled: 5, Ignored: 1, Discarded: 2})

		t.pass(time.Millisecond)
		_, err = l.to.Purge(t.ctx, 0, 0)
		t.must(err, "purge the consumer")
		l.expectVerdict("after the consumer's purge", receive.CannotKnow, receive.VerifyResult{Published: 8, Handled: 5, Unknown: 3})
	},
}

var verifyAwaitsArrival = Scenario{
	Name:    "Verify/OnItsWayIsNotMissing",
	Promise: "a message that the broker may still have is never missing, whether the consumer runs or not",
	lanes:   1,
	run: func(t *trial) {
		l := t.link()
		l.deliver(l.ship("key")...)
		l.countNone()
		coming := l.ship("key")
		l.expectVerdict("while the consumer is stopped", receive.CannotKnow, receive.VerifyResult{Published: 2, Handled: 1, Unknown: 1})

		in := l.start(receive.Config{})
		var got receive.VerifyResult
		verified := t.meanwhile("verify", func() (err error) {
			got, err = receive.Verify(t.ctx, l.from, l.mender, receive.VerifyOptions{Since: l.since})
			return err
		})
		t.returns(verified, 20, 10*time.Millisecond) // lets it find the message absent
		in.do(storing(coming...))
		t.await("verify to end", func() bool { return closed(verified) })
		if got.Published != 2 || got.Missing != 0 {
			t.error("while a message arrives, verify reports %v", got)
		}
		in.finish()
		l.expectAllHandled("after its arrival", 2)
	},
}

// ageConsumer moves the consumer's first run back to the beginning of the span.
func (l *link) ageConsumer() {
	reports, err := l.to.Receivers(l.t.ctx)
	l.t.must(err, "read the receivers")
	for _, s := range reports {
		s.Since = l.since
		text, err := json.Marshal(s)
		l.t.must(err, "encode a report")
		l.t.must(l.to.Store().Report(l.t.ctx, l.to.DB(), s.Owner, string(text), time.Hour), "store a report")
	}
}

// countNone runs the consumer, whose source finds that the broker has nothing for it.
func (l *link) countNone() {
	in := l.start(receive.Config{})
	in.do(func(_ context.Context, sink receive.Sink) error {
		sink.Waiting(0)
		return nil
	})
	in.finish()
}
