package verification

import (
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/operators/reception"
)

// An arrival says whether a message that the consumer lacks can still come. Nothing shows which of the consumer's sources
// has the producer's messages, so all must agree. But a subscriber's position answers that alone.
type arrival struct {
	destination control.Brokers // of the producer's relays, if they have stored it

	known  bool      // the reports were read
	all    bool      // the consumer has stored each message before its publish succeeded
	passed time.Time // it has taken all that its brokers had at this time
	doubt  string    // why nothing shows that newer ones are on their way

	subscribed map[string]subscription // by the name of a position's topic
}

// A subscription says how far a subscriber has read a topic.
type subscription struct {
	read  int64
	works bool
}

// learnPositions takes a subscriber's positions. Call it after learn.
func (a *arrival) learnPositions(snapshot position.Snapshot, list []donelog.Subscribed) {
	a.subscribed = make(map[string]subscription)
	for i := range list {
		p := &list[i]
		own := subscription{p.Read, snapshot.Works(p.Reader)}
		if p.Reader == "" || snapshot.Handover(p.Key) != "" && !own.works { // another source may have taken over
			continue
		}
		if other, ok := a.subscribed[p.Topic]; !ok || own.works && !other.works || own.works == other.works && own.read > other.read {
			a.subscribed[p.Topic] = own
		}
	}
}

// learn takes the receivers' latest reports.
func (a *arrival) learn(sources []reception.Source) {
	const lacks = "messages that the consumer lacks, "
	*a = arrival{destination: a.destination, known: true}
	pulled := slices.DeleteFunc(slices.Clone(sources), func(s reception.Source) bool { return s.Pushed })
	if len(pulled) == 0 {
		if a.all = a.pushes(len(sources) > 0); !a.all {
			a.doubt = lacks + "and that its source may still have, since no receiver reports its count"
		}
		return
	}
	slowest := slices.MinFunc(pulled, func(x, y reception.Source) int { return x.CaughtUp.Compare(y.CaughtUp) })
	if !slowest.CaughtUp.IsZero() {
		a.passed = slowest.CaughtUp.Add(-reception.CountDelay)
	}
	for _, s := range pulled {
		switch {
		case !s.Running:
			a.doubt = fmt.Sprintf(lacks+"and that may come once a receiver of %q runs", s.Name)
		case s.Failing:
			a.doubt = fmt.Sprintf(lacks+"and that may come once the receivers of %q stop failing", s.Name)
		}
	}
}

// pushes reports whether the producer's relays wait for the consumer. A broker may push too, and answers before it does.
func (a *arrival) pushes(consumerGetsPushes bool) bool {
	if !consumerGetsPushes { // as after the restore of a backup from before the first message
		return slices.Equal(a.destination, control.Brokers{control.Database})
	}
	return len(a.destination) == 0 || slices.Contains(a.destination, control.Database) || slices.Contains(a.destination, "webhook")
}

// stateOf returns the state of a message that was last published at a pos, and no later than a time. If that state is
// unknown, it also returns the reason.
func (a *arrival) stateOf(topic string, pos int64, published time.Time) (_ State, doubt string) {
	switch s, subscribed := a.subscribed[position.Name(topic)]; {
	case subscribed && pos <= s.read:
		return Missing, ""
	case subscribed && s.works:
		return Waiting, ""
	case subscribed:
		return Unknown, fmt.Sprintf("messages that the consumer lacks, and that may come once a subscriber of %q runs and does not fail", topic)
	case a.all, published.Before(a.passed):
		return Missing, ""
	case a.known && a.doubt == "":
		return Waiting, ""
	}
	return Unknown, a.doubt
}
