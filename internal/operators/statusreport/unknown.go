package statusreport

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// Doubts returns warnings about a scope that may be misspelled: no ready, parked or recently done message has
// its topic and type, or it has a destination, which the tables do not record. It takes at most a few seconds,
// and says nothing about a topic or type if it cannot tell.
func Doubts(ctx context.Context, o *outbox.Outbox, s outbox.Scope) (list []string) {
	if named := (outbox.Scope{Topic: s.Topic, Type: s.Type}); named != (outbox.Scope{}) && isUnknown(ctx, o, named) {
		list = append(list, fmt.Sprintf("no waiting or recent message has %s: check the spelling; it must match exactly", Name(named)))
	}
	if s.Destination != "" {
		list = append(list, fmt.Sprintf("destination %q cannot be checked: it must be the first host in the relay's --publish, in lower case and "+
			"with its port if the URL has one, as the relay logs it at its start; in Go, relay.Config.Destination, a router's route or a webhook's host", s.Destination))
	}
	return list
}

// isUnknown reports whether no message has the scope's topic and type. Older done messages count if there is time to read them.
func isUnknown(ctx context.Context, o *outbox.Outbox, s outbox.Scope) bool {
	done := func(ctx context.Context, within time.Duration) (int, error) {
		f := outbox.Filter{Topic: s.Topic, Type: s.Type, States: []string{outbox.Published, outbox.Discarded}, Since: within}
		n, err := o.ReplayWith(ctx, f, outbox.ReplayOptions{Limit: 1, Reorder: true, DryRun: true}) // any match will do
		if _, purged := errors.AsType[*outbox.PurgedError](err); purged {
			return n, nil
		}
		return n, err
	}
	return findsNone(ctx, glance, func(ctx context.Context) (int, error) {
		waiting := outbox.Filter{Topic: s.Topic, Type: s.Type, States: control.WaitingStates()}
		if n, err := o.Discardable(ctx, waiting, 1); n > 0 || err != nil {
			return n, err
		}
		return done(ctx, time.Hour)
	}, func(ctx context.Context) (int, error) { return done(ctx, 0) })
}

// findsNone reports whether two searches count nothing. The second may run out of time, but neither may fail.
func findsNone(ctx context.Context, timeout time.Duration, first, second func(context.Context) (int, error)) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if n, err := Within(ctx, timeout, first); n > 0 || err != nil {
		return false
	}
	n, err := Within(ctx, 2*timeout, second) // ctx ends first
	return n == 0 && (err == nil || errors.Is(ctx.Err(), context.DeadlineExceeded))
}
