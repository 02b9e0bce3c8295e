package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// This file keeps an outbox's messages for one destination. Each message goes through one relay, so relays with
// different destinations, rivals, would each get some.
//
// Before its first claim, a relay stores its destination in its confirmation, and then reads the others'. Of two rivals
// that start together, at least one thus sees the other. It withdraws, and looks again after a random delay.
//
// A rival's entries may be left from a kill, or name a target that has moved. So the relay asks all relays to
// confirm again, and waits. It is refused once a rival has answered, and starts once none is left.
//
// A relay that cannot reach its target leaves the work to those that know theirs. It compares again once it knows its own.

const (
	// opAwait is the Erred.Op of a relay that waits for a rival.
	opAwait = "await relay"
	// lookEvery is the usual time between two looks for rivals.
	lookEvery = 250 * time.Millisecond
	// answerWithin is how long a running relay usually takes to answer.
	answerWithin = 3 * time.Second
	// patience is how long a relay waits for an answer. A killed relay's entries have expired by then, but a sleeping one's remain.
	patience = 45 * time.Second
)

const otherSpellings = "(Config.TakeOver in Go, take-over in a shop file)"

// errAwait reports that the relay may claim nothing yet.
var errAwait = errors.New("the relay waits for another to stop")

// rivalry is the state of a relay's wait for its rivals.
type rivalry struct {
	since, nextLook time.Time // since is when the wait began, or when the relay asked
	asked           time.Time // by the database's clock
	logged          bool
}

// A destinationError reports that the outbox's messages belong to another destination.
type destinationError string

func (e destinationError) Error() string { return string(e) }

func (destinationError) Unwrap() error { return outbox.ErrNotReady }

// claimDestination makes the relay's destination that of the outbox. It returns errAwait if it must be called again.
func (r *Relay) claimDestination(ctx context.Context, stamp int64, stored *control.Settings) error {
	unbinds := r.brokers.Local() && len(stored.Destination) > 0
	if unbinds && !slices.Contains(stored.Destination, r.cfg.TakeOver) {
		return destinationError(fmt.Sprintf("this outbox publishes to %s, which would never get the messages that go to %s: to see messages, use outbox find and outbox show; "+
			"to change the destination, start this relay once with --take-over %s "+otherSpellings, stored.Destination, r.brokers, stored.Destination[0]))
	}
	if !r.admission.joined && r.admission.rivalry.since.IsZero() {
		r.findTargets(ctx)
	}
	own := r.follower(*cmp.Or(r.confirmed.Load(), &stamp)) // if the relay is at work, only its driver may confirm new rules
	targets := r.targets.found.Load()
	if targets != nil {
		own.Targets = *targets
	}
	if err := r.awaitRivals(ctx, own); err != nil {
		return err
	}
	if unbinds && slices.Equal(r.brokers, control.Brokers{control.Discard}) {
		if err := r.requireNoneParked(ctx, stored.Destination); err != nil {
			return err
		}
	}
	if err := r.storeConfirmation(ctx, own); err != nil {
		return err
	}
	rivals, err := r.rivals(ctx, own)
	switch {
	case err != nil:
		return err
	case len(rivals) > 0:
		r.leave(ctx)
		return errAwait
	case unbinds:
		err = r.deleteMark(ctx, "a relay replaces the broker")
	default:
		err = stored.Bind(ctx, r.engine.Store, r.db, r.brokers)
	}
	if err == nil {
		r.targets.agreed.Store(targets)
	}
	return err
}

// requireNoneParked refuses to take over while the former relays have left parked messages. A connector that publishes in
// their place reads only the ready table. A scheduled message is inserted there when it is due, but the others are not.
func (r *Relay) requireNoneParked(ctx context.Context, former control.Brokers) error {
	s, err := r.engine.Stats(ctx, r.db, 1)
	if err != nil || s.Retry+s.Held+s.Shelved+s.Dead == 0 {
		return err
	}
	return destinationError(fmt.Sprintf("retry, held, shelved or dead messages still wait for %s, and a connector such as Debezium does not see them, so this relay would lose them: "+
		"run the former relay, end all pauses and requeue the dead letters until outbox status shows none, or give them up with outbox discard", former))
}

// rivals returns the relay's rivals. If it replaces one that has long been silent, it takes that off the list of relays.
func (r *Relay) rivals(ctx context.Context, own control.Follower) (left []control.Rival, _ error) {
	rivals, err := control.Rivals(ctx, r.engine, r.db, r.cfg.Owner, own)
	for _, rival := range rivals {
		if !r.replaces(rival) || rival.Silent <= patience {
			left = append(left, rival)
		} else if err := r.engine.Withdraw(ctx, r.db, rival.Owner); err != nil {
			return nil, err
		}
	}
	return left, err
}

// replaces reports whether Config.TakeOver names one of the rival's kinds.
func (r *Relay) replaces(rival control.Rival) bool {
	return slices.Contains(rival.Brokers, r.cfg.TakeOver)
}

// awaitRivals returns nil if the relay has no rival, and otherwise errAwait or a refusal.
func (r *Relay) awaitRivals(ctx context.Context, own control.Follower) error {
	rivals, err := r.rivals(ctx, own)
	if err != nil || len(rivals) == 0 {
		return err
	}
	w := &r.admission.rivalry
	if w.since.IsZero() {
		w.since = time.Now()
	}
	for _, rival := range rivals {
		switch {
		case r.replaces(rival), rival.Unsure:
		case w.asked.IsZero():
			if err := r.ask(ctx); err != nil {
				return err
			}
		case !rival.At.Before(w.asked), time.Since(w.since) > patience:
			return r.rivalError(rival)
		}
	}
	if !w.logged && time.Since(w.since) > answerWithin {
		w.logged = true
		r.observe(Erred{Op: opAwait, Err: fmt.Errorf("the relay %q %s", rivals[0].Owner, r.describe(rivals[0]))})
	}
	return errAwait
}

// ask asks all relays to confirm again.
func (r *Relay) ask(ctx context.Context) error {
	now, err := r.engine.Clock(ctx, r.db)
	if err == nil {
		err = control.AskToConfirm(ctx, r.engine.Store, r.db)
	}
	if err == nil {
		r.admission.rivalry.asked, r.admission.rivalry.since = now, time.Now()
	}
	return err
}

// describe says how a rival differs.
func (r *Relay) describe(rival control.Rival) string {
	if rival.Unsure {
		return "publishes to a consumer's outbox, and this one cannot reach its own to compare them"
	}
	if slices.Contains(rival.Brokers, control.Database) && slices.Contains(r.brokers, control.Database) {
		return "publishes to another consumer's outbox than this one"
	}
	return fmt.Sprintf("publishes to %s, and this one to %s", rival.Brokers, r.brokers)
}

func (r *Relay) rivalError(rival control.Rival) error {
	return destinationError(fmt.Sprintf("the relay %q %s, so each would get only some messages: to reach both, give one relay a router, as in docs/deliver/publishers.md; "+
		"to change the destination, stop that relay, or start this one with --take-over %s "+otherSpellings+", which waits until it has stopped",
		rival.Owner, r.describe(rival), rival.Brokers[0]))
}

// mayLook reports whether the next look is due. The delay is random, so that rivals that start together get out of step.
func (w *rivalry) mayLook() bool {
	if time.Now().Before(w.nextLook) {
		return false
	}
	w.nextLook = time.Now().Add(backoff.Shared.Jitter(lookEvery))
	return true
}
