package position

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// Subscription is the Broker of a subscription's positions. Their Incarnation is the ID of the producer's log.
const Subscription = "outbox"

// SubscriptionTo begins the description of a source that is a subscription. Reports store it, so it must never change.
const SubscriptionTo = "subscription to "

// IsSubscription reports whether a source's description is that of a subscription.
func IsSubscription(source string) bool { return strings.HasPrefix(source, SubscriptionTo) }

// SubscribedForm begins the offset of such a position. It has the pos and the time of a row, and the log's generation.
const SubscribedForm = "%d at %d in %d"

// Subscribed returns the parts of a subscription's offset. They are zero if that is damaged.
func (p Position) Subscribed() (pos, at int64, generation int) {
	_, _ = fmt.Sscanf(p.Offset, SubscribedForm, &pos, &at, &generation)
	return pos, at, generation
}

// Tag shortens a text for a report. Reports and positions store the result, so it must never change.
func Tag(s string) string { return frozen.Digest(s)[:8] }

// More ends a list of [Tracking] that is too long. It stands for anything.
const More = "*"

// A Reader stands for all instances of one subscription. It has a tag of its settings, and one of the producer's outbox.
type Reader string

// NewReader returns a reader. The producer's identity is empty while it is unknown.
func NewReader(name string, topics []string, producer string) Reader {
	if producer != "" {
		producer = Tag(producer)
	}
	return Reader(Tag(fmt.Sprintf("%q %q", name, topics)) + "@" + producer)
}

// Producer returns the tag of the producer's outbox, or "".
func (r Reader) Producer() string {
	_, tag, _ := strings.Cut(string(r), "@")
	return tag
}

// DownFor returns how long no receiver has had the reader, or one that may turn out to be it. It reports false if none ever has.
func (s Snapshot) DownFor(reader Reader) (down time.Duration, known bool) {
	for i := range s.Receivers {
		r := &s.Receivers[i]
		switch {
		case !slices.ContainsFunc(r.Readers, func(own Reader) bool { return own == More || strings.HasPrefix(string(reader), string(own)) }):
		case r.Running:
			return 0, true
		case !known || r.Seen < down:
			down, known = max(r.Seen, time.Microsecond), true
		}
	}
	return down, known
}

// Works reports whether a running receiver has the reader, and does not fail.
func (s Snapshot) Works(reader Reader) bool {
	return slices.ContainsFunc(s.Receivers, func(r Receiver) bool { return r.Running && r.Failure == "" && slices.Contains(r.Readers, reader) })
}

// Elsewhere returns the running sources that have brought a topic in another way than by a subscription.
func (s Snapshot) Elsewhere(topic string) (sources []string) {
	tag := Tag(topic)
	for i := range s.Receivers {
		if r := &s.Receivers[i]; r.Running && (slices.Contains(r.Topics, tag) || slices.Contains(r.Topics, More)) {
			sources = append(sources, r.Source)
		}
	}
	return sources
}

// A Handover says that another source may take a topic over from a subscription. Without one, that would skip the messages
// between the position and the other source's first. It is stored beside the position, and is empty if there is none.
//
// Either the position is closed, or the handover lists the sources beside which the subscription has caught up.
type Handover string

// Closed says that an operator has checked the position, or that a loss was reported. See also [ClosedFor].
const Closed Handover = "closed"

// With adds a source to the list, which keeps only the last few.
func (h Handover) With(source string) Handover {
	const most = 20
	tags := append(strings.Fields(string(h)), Tag(source))
	return Handover(strings.Join(tags[max(0, len(tags)-most):], " "))
}

// Allows reports whether a source may take over.
func (h Handover) Allows(source string) bool {
	return h.IsClosed() || slices.Contains(strings.Fields(string(h)), Tag(source))
}

// ClosedFor returns the handover of a closed position whose successor has started.
func ClosedFor(source string) Handover { return Closed + " for " + Handover(Tag(source)) }

// IsClosed reports whether h is [Closed], with or without a successor.
func (h Handover) IsClosed() bool { return strings.HasPrefix(string(h), string(Closed)) }

func handoverKey(position Key) Key {
	position.Partition = Aside
	return position
}

// Handover returns the handover of a subscription's position.
func (s Snapshot) Handover(position Key) Handover {
	return Handover(s.Positions[handoverKey(position)].Offset)
}

// HandOver returns the move that replaces it.
func (s Snapshot) HandOver(position Key, to Handover) Move {
	return Move{Key: handoverKey(position), From: string(s.Handover(position)), To: string(to)}
}

// HasSecondSource reports whether a topic has a handover at any producer, and so is expected to come in another way too.
func (s Snapshot) HasSecondSource(topic string) bool {
	for key := range s.Positions {
		if key.Broker == Subscription && key.Topic == topic && key.Partition == Aside {
			return true
		}
	}
	return false
}

// A Successor sums up the receivers of the source that has taken a position over.
type Successor struct {
	// Known reports whether any has a report.
	Known, Running bool
	// CaughtUp is zero if it is unknown.
	CaughtUp time.Time
}

// countLag is how old the last count of a source may be.
const countLag = 10 * time.Second

// Successor returns the successor of a closed position, and reports whether one has started.
func (s Snapshot) Successor(position Key) (next Successor, started bool) {
	h := s.Handover(position)
	for _, r := range s.Receivers {
		if h != ClosedFor(r.Source) {
			continue
		}
		next.Known, next.Running = true, next.Running || r.Running
		caughtUp := r.CaughtUp
		if reported := time.Now().Add(-r.Seen); reported.Sub(caughtUp) < countLag { // it has kept up until its end
			caughtUp = reported
		}
		if caughtUp.After(next.CaughtUp) {
			next.CaughtUp = caughtUp
		}
	}
	return next, h.IsClosed() && h != Closed
}
