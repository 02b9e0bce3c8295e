package receive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/relay"
)

var (
	_ relay.Orderer = (*Receiver)(nil)
	_ relay.Prober  = (*Receiver)(nil)
)

// Publish implements [relay.Publisher]: a producer's relay delivers straight into the receiver's
// outbox, on any engine and without a broker. That relay must serve another outbox. Publish finds the
// relay in ctx, so a wrapper must pass ctx on. It refuses the relay of its own outbox as [relay.Unavailable]. A message
// that comes back by a longer way is dead.
//
// A message is accepted when it is committed here. A failing database is [relay.Unavailable], and a full
// backlog is [relay.Backpressure]. Call [Receiver.Close] after the relay has stopped.
func (r *Receiver) Publish(ctx context.Context, messages []relay.Message) []error {
	err := r.storeDirect(ctx, messages)
	if !errors.Is(err, outbox.ErrInvalid) { // a report would make a producer's outbox look like a consumer's
		r.reportSoon(ctx)
	}
	switch {
	case err == nil:
		r.noteSuccess()
		return nil
	case mustWait(err):
		err = relay.Backpressure(err)
	default:
		err = r.explainDenial(ctx, err)
		if !errors.Is(ctx.Err(), context.Canceled) { // a relay that stops is no failure
			r.change(func(s *outbox.ReceiverState) { s.Failure = err.Error() })
		}
		err = relay.Unavailable(err)
	}
	return slices.Repeat([]error{err}, len(messages))
}

// explainDenial names the grant that the user lacks, if that has caused err.
func (r *Receiver) explainDenial(ctx context.Context, err error) error {
	if !r.engine.SQL().Denied(err) {
		return err
	}
	if lack := r.engine.Require(ctx, r.outbox.DB(), engine.Relay, engine.Consumer); errors.Is(lack, outbox.ErrNotReady) {
		return fmt.Errorf("%w: %w", lack, err)
	}
	return err
}

// storeDirect stores messages that come straight from a relay.
func (r *Receiver) storeDirect(ctx context.Context, messages []relay.Message) error {
	if r.identity.Load() == nil {
		if err := r.identify(ctx); err != nil {
			return err
		}
	}
	if err := r.checkOrigin(ctx); err != nil {
		return err
	}
	admitted := make([]message, 0, len(messages))
	for i := range messages {
		m := &messages[i]
		admitted = append(admitted, r.admit(event{Message: *m, place: m.Prefix + m.Topic})...)
	}
	return r.store(ctx, batch{messages: admitted})
}

// KeepsOrder implements [relay.Orderer].
func (*Receiver) KeepsOrder() bool { return true }

// Probe implements [relay.Prober]. It checks the receiver's outbox.
func (r *Receiver) Probe(ctx context.Context) (relay.Broker, error) {
	summary := fmt.Sprintf("the outbox %q on %s", r.outbox.Tables().Prefix, r.outbox.Dialect().Name())
	found, err := r.check(ctx)
	if err == nil {
		err = r.checkOrigin(ctx)
	}
	if err != nil {
		return relay.Broker{Summary: summary}, err
	}
	return relay.Broker{Summary: summary, Outbox: found.Identity}, nil
}
