package relay

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/google/uuid"
)

// health decides whether a destination or a topic may be tried. A window calls admit
// before a publish, record after it, and blame for each failure.
type health struct {
	// destination names a topic's destination. It is nil when there is only one.
	destination  func(topic string) string
	destinations *breakers // unavailable as a whole
	topics       *breakers // timing out, full, or unavailable alone
	suspects     suspects
	arrivals     arrivals

	mu      sync.Mutex
	lastDue time.Time // of the messages parked for backpressure
	// searched is set when a parked message fails as the probe. It holds the lanes that probe
	// turns have since searched for a ready one.
	searched map[int]bool
}

func newHealth(p Publisher, c *Config) *health {
	h := &health{destinations: newBreakers(c), topics: newBreakers(c)}
	h.topics.ofTopics = true
	if p, ok := p.(Destinations); ok {
		h.destination = p.Destination
	}
	return h
}

// The reasons of messages that are parked without a try.
var (
	errDown     = errors.New("destination is unavailable")
	errSetAside = errors.New("topic is set aside")
)

// untried reports whether err comes from admit instead of a publisher.
func untried(err error) bool { return errors.Is(err, errDown) || errors.Is(err, errSetAside) }

// single reports whether there is one destination. The relay stands still while that
// one is down. With several, it parks the messages of those that are down.
func (h *health) single() bool { return h.destination == nil }

func (h *health) destinationOf(topic string) string {
	if h.single() {
		return ""
	}
	return h.destination(topic)
}

// admitTurns reports whether the relay may claim lanes, and if not, how long to wait.
// A probe is one turn with one message, and ends with endProbeTurn.
func (h *health) admitTurns() (ok, probe bool, wait time.Duration) {
	if !h.single() {
		return true, false, 0
	}
	return h.destinations.allow("")
}

// closed reports whether turns may start without a probe.
func (h *health) closed() bool { return !h.single() || h.destinations.wait("") == 0 }

func (h *health) endProbeTurn() { h.destinations.cancelProbe("") }

// seeksReady reports whether a probe turn must leave out the lane's parked messages. They have
// failed before, so their failure does not show that ready ones would fail.
func (h *health) seeksReady(lane int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.searched == nil || h.searched[lane] {
		return false
	}
	h.searched[lane] = true
	return true
}

// probed notes the result of a probe turn.
func (h *health) probed(it *item, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.searched = nil; it.parked && err != nil {
		h.searched = make(map[int]bool)
	}
}

// verdict says whether a topic's messages may be published now.
type verdict struct {
	stop  bool  // publish nothing more in this turn
	err   error // park the topic's messages with this error, untried
	probe bool  // publish one message, then call record or cancelProbe
}

func (h *health) admit(topic string) verdict {
	var v verdict
	if h.single() {
		if h.destinations.wait("") > 0 {
			return verdict{stop: true}
		}
	} else {
		ok, probe, _ := h.destinations.allow(h.destination(topic))
		if !ok {
			return verdict{err: Unavailable(errDown)}
		}
		v.probe = probe
	}
	ok, probe, _ := h.topics.allow(topic)
	if ok {
		v.probe = v.probe || probe
		return v
	}
	if v.probe {
		h.destinations.cancelProbe(h.destination(topic))
	}
	if cause := h.topics.cause(topic); IsBackpressure(cause) {
		return verdict{err: Backpressure(fmt.Errorf("%w: %s", errSetAside, reason(cause)))}
	}
	return verdict{err: fmt.Errorf("%w: its publishes time out or it is unavailable", errSetAside)}
}

// cancelProbe gives back a probe that admit granted and the window does not use.
func (h *health) cancelProbe(topic string) {
	h.topics.cancelProbe(topic)
	if !h.single() {
		h.destinations.cancelProbe(h.destination(topic))
	}
}

// record opens and closes breakers by the results of one call.
func (h *health) record(chunk []*item, errs []error, began time.Time, probeTurn bool) {
	if probeTurn {
		h.probed(chunk[0], errs[0])
	}
	// A call nearly always has one topic, so slices beat maps.
	topics, destinations := make(findings, 0, 4), make(findings, 0, 4)
	for i, it := range chunk {
		if topic := topics.of(it.row.Topic); errs[i] == nil && !topic.reached {
			topic.reached = true
			h.arrivals.note(h.destinationOf(topic.name), topic.name)
		}
	}
	for i, it := range chunk {
		topic, whole := topics.of(it.row.Topic), destinations.of(h.destinationOf(it.row.Topic))
		switch err := errs[i]; {
		case err == nil:
			whole.reached = true
			h.suspects.clear(whole.name, topic.name, it.row.ID)
		case IsBackpressure(err):
			topic.fail(err)
			whole.reached = true
		case IsUnavailable(err) && AskedDelay(err) == 0 && !probeTurn &&
			(h.topics.wait(topic.name) > 0 || h.arrivals.others(whole.name, topic.name, began)):
			topic.fail(err) // other topics reach the destination
		case IsUnavailable(err):
			whole.fail(err)
		case errors.Is(err, errPublishTimeout):
			topic.fail(err)
		case !uncounted(err):
			topic.reached, whole.reached = true, true
		}
	}
	destinations.apply(h.destinations, began)
	topics.apply(h.topics, began)
}

// blame returns the error that decides a failed message's outcome. It removes the mark
// [Unavailable] once other messages of the topic keep getting through.
func (h *health) blame(topic string, id uuid.UUID, err error) error {
	if !IsUnavailable(err) || IsBackpressure(err) || untried(err) {
		return err
	}
	switch h.suspects.strike(h.destinationOf(topic), topic, id) {
	case blameMessage:
		return fmt.Errorf("others of the topic get through: %s", reason(err))
	case blameTopic:
		if h.topics.wait(topic) == 0 {
			h.topics.fail(topic, time.Now(), err)
		}
	case blameDestination:
	}
	return err
}

// delay returns how long to park a message whose topic or destination is paused.
func (h *health) delay(topic string, err error) time.Duration {
	wait := max(h.destinations.wait(h.destinationOf(topic)), h.topics.wait(topic))
	switch asked := askedPause(err); {
	case asked > 0 || wait > h.topics.most:
		return max(asked, wait) + rand.N(h.topics.least)
	case IsBackpressure(err) && !untried(err):
		// Let another message be the next probe: this one may never fit.
		return wait * 3 / 2
	default:
		return jitter(wait)
	}
}

// expect notes that a message parked for backpressure is due after delay.
func (h *health) expect(delay time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if due := time.Now().Add(delay); due.After(h.lastDue) {
		h.lastDue = due
	}
}

// expects reports whether a message parked for backpressure is yet to come due.
func (h *health) expects() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Before(h.lastDue)
}

// finding is what one call shows about a topic or a destination.
type finding struct {
	name    string
	bad     error // concerns it as a whole
	reached bool
}

// fail keeps the error that asks for the longest pause.
func (f *finding) fail(err error) {
	if AskedDelay(err) >= AskedDelay(f.bad) {
		f.bad = err
	}
}

type findings []finding

// of returns the finding about name. The pointer is valid until the next call.
func (f *findings) of(name string) *finding {
	for i := len(*f) - 1; i >= 0; i-- {
		if (*f)[i].name == name {
			return &(*f)[i]
		}
	}
	*f = append(*f, finding{name: name})
	return &(*f)[len(*f)-1]
}

func (f findings) apply(b *breakers, began time.Time) {
	for i := range f {
		switch one := &f[i]; {
		case one.bad != nil:
			b.fail(one.name, began, one.bad)
		case one.reached:
			b.succeed(one.name)
		default:
			b.cancelProbe(one.name)
		}
	}
}
