package statusreport

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// Subscribers describes the consumers that read an outbox's log. The zero value describes an outbox that has not enabled them.
type Subscribers struct {
	outbox.Subscribers
	// Unheard reports whether none is left, although the relays publish to nothing else.
	Unheard bool
	// Unknown says why they cannot be read. All else is then zero.
	Unknown string
}

// The states of a subscriber, worst first. The second is [Behind].
const (
	Overrun = "overrun" // the purge has deleted messages that it had not read
	Silent  = "silent"  // it has stopped reporting
	Reading = "reading"
)

// silence is how long a subscriber may go without a report. An idle one reports every 30 seconds.
const silence = 2 * time.Minute

// longSilence is the silence after which unread messages deserve a warning. A deploy takes less.
const longSilence = time.Hour

// ReadSubscribers reads the subscribers of o. It sends one statement if they are not enabled. Any failure sets
// [Subscribers.Unknown], but a missing grant is no error.
func ReadSubscribers(ctx context.Context, o *outbox.Outbox) (Subscribers, error) {
	all, err := o.Subscribers(ctx)
	switch {
	case err == nil:
		return Subscribers{Subscribers: all, Unheard: all.Enabled && len(all.List) == 0 && all.Awaited == nil && lacksBroker(ctx, o)}, nil
	case engine.Of(o).SQL().Denied(err), o.Dialect().Classify(err) == dialect.Missing: // a server may hide a denied table
		return Subscribers{Unknown: err.Error()}, nil
	}
	return Subscribers{Unknown: err.Error()}, err
}

// lacksBroker reports whether relays run, and all of them publish only to subscribers.
func lacksBroker(ctx context.Context, o *outbox.Outbox) bool {
	relays, _ := control.Followers(ctx, engine.Of(o).Store, o.DB()) // the warning is not worth an error
	for _, r := range relays {
		if !slices.Equal(r.Brokers, control.Brokers{control.Subscribers}) {
			return false
		}
	}
	return len(relays) > 0
}

// State returns the state of one subscriber.
func (s Subscribers) State(sub outbox.Subscriber) string {
	switch {
	case sub.Overrun:
		return Overrun
	case s.AtRisk(sub):
		return Behind
	case sub.LastRead > silence:
		return Silent
	}
	return Reading
}

// Left returns how much longer the purge waits for a subscriber.
func (s Subscribers) Left(sub outbox.Subscriber) time.Duration {
	if sub.Overrun {
		return 0
	}
	return max(s.MaxLag-sub.Lag, 0)
}

// Readers returns the subscribers, or the one that is awaited.
func (s Subscribers) Readers() []outbox.Subscriber {
	if s.Awaited != nil {
		return []outbox.Subscriber{*s.Awaited}
	}
	return slices.Clone(s.List)
}

// overrun reports whether the purge has deleted messages that a subscriber had not read.
func (s Subscribers) overrun() bool {
	return slices.ContainsFunc(s.Readers(), func(sub outbox.Subscriber) bool { return sub.Overrun })
}

// atRisk returns the subscribers that are at risk: those that are overrun, and then the slowest first.
func (s Subscribers) atRisk() []outbox.Subscriber {
	list := slices.DeleteFunc(s.Readers(), func(sub outbox.Subscriber) bool { return !s.AtRisk(sub) })
	slices.SortStableFunc(list, func(a, b outbox.Subscriber) int {
		switch {
		case a.Overrun == b.Overrun:
			return cmp.Compare(b.Lag, a.Lag)
		case a.Overrun:
			return -1
		}
		return 1
	})
	return list
}

// leastLeft returns the least time that a subscriber at risk has left, or the longest duration if none is at risk.
func (s Subscribers) leastLeft() time.Duration {
	if list := s.atRisk(); len(list) > 0 {
		return s.Left(list[0])
	}
	return math.MaxInt64
}

// A Risk describes a subscriber that has missed messages, or soon will.
type Risk struct {
	// State is [Overrun] or [Behind].
	State string
	// Text names the subscriber, the time that it has left, and the remedy.
	Text string
}

// Risks describes the subscribers at risk of the outbox at place, worst first.
func (s Subscribers) Risks(place shell.Place) (list []Risk) {
	for _, sub := range s.atRisk() {
		danger := "lags " + roughly(sub.Lag) + ", and the purge "
		switch left := s.Left(sub); {
		case sub.Overrun:
			danger = "is overrun: the purge has deleted messages that it had not read"
		case left == 0:
			danger += "no longer waits for it"
		default:
			danger += "waits for it only another " + roughly(left)
		}
		if s.Awaited != nil {
			list = append(list, Risk{s.State(sub), "the first subscriber has yet to come: it " + danger + "; " + ifUnheard})
			continue
		}
		remedy := "see its status and its log"
		if sub.LastRead > silence {
			remedy = "it last read " + roughly(sub.LastRead) + " ago: start it, or see its log"
		}
		list = append(list, Risk{s.State(sub), fmt.Sprintf("subscriber %q %s; %s; %s", sub.Name, danger, remedy, IfAbandoned(place, sub.Name))})
	}
	return list
}

const ifUnheard = "the relays publish only to subscribers, so start one; if nobody needs the messages, run the relays with --publish discard:"

// IfAbandoned says how to remove a subscriber of the outbox at place.
func IfAbandoned(place shell.Place, name string) string {
	return "if it is abandoned, run " + place.After("subscribers --remove "+shell.Quote(name)).String()
}

// Warnings says if the subscribers are unknown, if a relay ignores them, if nobody gets the messages, and which subscribers need a look.
func (s Subscribers) Warnings() (list []string) {
	switch {
	case s.Unknown != "":
		list = []string{"the subscribers cannot be read, so their lag is unknown: " + s.Unknown}
	case len(s.OlderRelays) > 0:
		list = []string{fmt.Sprintf("these relays delete messages without waiting for subscribers: %q: upgrade them", s.OlderRelays)}
	case s.Unheard:
		list = []string{"the relays publish only to subscribers, and none is left: start one before the retention ends, or nobody gets the messages"}
	case s.Awaited != nil && !s.AtRisk(*s.Awaited):
		list = []string{fmt.Sprintf("the relays publish only to subscribers, and there is none yet: the purge waits up to %s for the first", roughly(s.MaxLag))}
	}
	for _, sub := range s.List {
		switch {
		case s.AtRisk(sub):
		case sub.LastRead >= longSilence && sub.Unread > 0:
			list = append(list, fmt.Sprintf("subscriber %q has unread messages, and last read %s ago: start it, or see its log; %s",
				sub.Name, roughly(sub.LastRead), IfAbandoned(shell.Place{}, sub.Name)))
		case sub.Shared && sub.LastRead <= silence:
			list = append(list, fmt.Sprintf("several databases subscribe as %q, so the purge waits for that name as if it had read nothing: give each its own name", sub.Name))
		}
	}
	return list
}

// Summary describes the subscribers in one line, for a list of outboxes. It is empty if there are none.
func (s Subscribers) Summary() string {
	if len(s.List) == 0 {
		return ""
	}
	slowest := slices.MaxFunc(s.List, func(a, b outbox.Subscriber) int {
		return cmp.Or(cmp.Compare(a.Lag, b.Lag), cmp.Compare(a.LastRead, b.LastRead))
	})
	who := fmt.Sprintf("subscriber %q", slowest.Name)
	if len(s.List) > 1 {
		who = fmt.Sprintf("%d subscribers, the slowest %q", len(s.List), slowest.Name)
	}
	return fmt.Sprintf("%s: lag %s, last read %s ago", who, roughly(slowest.Lag), roughly(slowest.LastRead))
}

// roughly is like span, without seconds from an hour on.
func roughly(d time.Duration) string {
	if d >= time.Hour {
		d = d.Round(time.Minute)
	}
	return span(d)
}
