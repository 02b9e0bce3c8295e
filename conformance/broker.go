package conformance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// broker is the fake broker of a scenario. It receives the publishes of all relays, including child
// processes, and records them in a single order. Rules make it misbehave.
type broker struct {
	mu    sync.Mutex
	log   []accepted
	times map[uuid.UUID]int // how often each message was accepted
	tries map[uuid.UUID]int // how often each message was tried
	rules []*rule           // the newest last
	// unsettled holds, by relay and lane, the indexes in log of the messages accepted but not settled. They may
	// repeat after a fault of that relay.
	unsettled map[string]map[int][]int
	// dead holds the relays that died or were cut off. Their unsettled messages may repeat.
	dead map[string]bool
	// mayRepeat is how many duplicates of each message the faults explain.
	mayRepeat map[uuid.UUID]int
	// inTry lists, for each key, the relays that are publishing it now. overlaps records each time two
	// relays published one key at once, which is allowed only after a fault of one of them.
	inTry    map[string][]string
	overlaps []overlap
	faults   map[string]bool // the relays that had any fault
	// steps counts progress. Each message adds a limited number of steps, so that endless
	// repeats do not look like progress.
	steps   atomic.Int64
	stepsOf map[uuid.UUID]int
}

// step counts a try or a settlement of a message. The caller holds b.mu.
func (b *broker) step(id uuid.UUID) {
	const most = 20
	b.stepsOf[id]++
	if b.stepsOf[id] <= most {
		b.steps.Add(1)
	}
}

// overlap is two publishes of one key at the same moment.
type overlap struct {
	relays []string
	what   string
}

func newBroker() *broker {
	return &broker{
		times: make(map[uuid.UUID]int), tries: make(map[uuid.UUID]int),
		unsettled: make(map[string]map[int][]int), dead: make(map[string]bool),
		mayRepeat: make(map[uuid.UUID]int), inTry: make(map[string][]string), faults: make(map[string]bool),
		stepsOf: make(map[uuid.UUID]int),
	}
}

// publish handles one call from the named relay.
func (b *broker) publish(ctx context.Context, name string, messages []relay.Message) []error {
	errs := make([]error, len(messages))
	failed := make(map[string]bool) // the keys that have failed, for a publisher that keeps order
	for i := range messages {
		m := &messages[i]
		if m.HasKey() && failed[m.Key] {
			errs[i] = errors.New("broker: an earlier message of the key failed")
			continue
		}
		errs[i] = b.one(ctx, name, m)
		if errs[i] != nil && m.HasKey() {
			failed[m.Key] = true
		}
	}
	return errs
}

func (b *broker) one(ctx context.Context, name string, m *relay.Message) error {
	b.mu.Lock()
	b.tries[m.ID]++
	b.step(m.ID)
	if m.HasKey() {
		b.inTry[m.Key] = append(b.inTry[m.Key], name)
		if len(b.inTry[m.Key]) > 1 {
			b.overlaps = append(b.overlaps, overlap{
				relays: slices.Clone(b.inTry[m.Key]),
				what:   fmt.Sprintf("two publishes of key %.40q were under way at the same moment (relays %v, lane %d, epoch %d)", m.Key, b.inTry[m.Key], m.Lane, m.Epoch),
			})
		}
	}
	react := reaction(acceptIt)
	for _, r := range slices.Backward(b.rules) {
		if r.left != 0 && r.match(m) {
			r.left--
			r.hits++
			react = r.react
			break
		}
	}
	b.mu.Unlock()

	took := false
	err := react(&call{ctx: ctx, relay: name, message: m, accept: func() {
		if !took {
			took = true
			b.accept(name, m)
		}
	}})
	b.mu.Lock()
	defer b.mu.Unlock()
	if m.HasKey() {
		i := slices.Index(b.inTry[m.Key], name)
		b.inTry[m.Key] = slices.Delete(b.inTry[m.Key], i, i+1)
	}
	if took && (err != nil || ctx.Err() != nil) {
		b.mayRepeat[m.ID]++ // the relay got an error or no answer
	}
	return err
}

func (b *broker) accept(name string, m *relay.Message) {
	stored := m.Message
	stored.Deadline = time.Time{} // only a header reaches a real broker
	a := accepted{
		id: m.ID, key: m.Key, keyed: m.HasKey(), revision: m.Revision, sum: sumOf(&stored),
		replay: m.Replay, relay: name, lane: m.Lane, epoch: m.Epoch, attempt: m.Attempt,
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.log = append(b.log, a)
	b.times[m.ID]++
	if b.unsettled[name] == nil {
		b.unsettled[name] = make(map[int][]int)
	}
	b.unsettled[name][m.Lane] = append(b.unsettled[name][m.Lane], len(b.log)-1)
}

// settled records that a relay has settled some messages in a lane. It covers only the first n acceptances, which
// preceded the settle: a retry may be accepted before the broker hears of the settle that has scheduled it.
func (b *broker) settled(name string, lane int, s *dialect.Settlement, n int) {
	ids := make(map[uuid.UUID]bool)
	for _, ref := range slices.Concat(s.Published, s.PublishedParked, s.Expired, s.ExpiredParked) {
		ids[ref.ID] = true
	}
	for _, f := range slices.Concat(s.Failed, s.FailedParked) {
		ids[f.ID] = true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for id := range ids {
		b.step(id)
	}
	for _, ref := range s.Hold {
		b.step(ref.ID)
	}
	if lanes := b.unsettled[name]; lanes != nil {
		lanes[lane] = slices.DeleteFunc(lanes[lane], func(i int) bool { return i < n && ids[b.log[i].id] })
	}
}

// fault declares that the relay's unsettled messages in one lane may repeat.
func (b *broker) fault(name string, lane int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults[name] = true
	for _, i := range b.unsettled[name][lane] {
		b.mayRepeat[b.log[i].id]++
	}
	delete(b.unsettled[name], lane)
}

// died declares that all of the relay's unsettled messages may repeat.
func (b *broker) died(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults[name] = true
	b.dead[name] = true
}

// gaveUp declares that the relay stopped waiting for an answer, which happens when this process
// stalls. The messages may then repeat, even before the publish ends.
func (b *broker) gaveUp(name string, messages []relay.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults[name] = true
	for i := range messages {
		b.mayRepeat[messages[i].ID]++
	}
}

// history returns what was accepted, in order, and how often each id may repeat.
func (b *broker) history() ([]accepted, map[uuid.UUID]int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	mayRepeat := maps.Clone(b.mayRepeat)
	for name := range b.dead {
		for _, indexes := range b.unsettled[name] {
			for _, i := range indexes {
				mayRepeat[b.log[i].id]++
			}
		}
	}
	return slices.Clone(b.log), mayRepeat
}

// overlapping returns the overlaps that no fault explains.
func (b *broker) overlapping() (all []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, o := range b.overlaps {
		if !slices.ContainsFunc(o.relays, func(name string) bool { return b.faults[name] }) {
			all = append(all, o.what)
		}
	}
	return all
}

// count returns how many times the given messages were accepted, or all if none are given.
func (b *broker) count(ids ...uuid.UUID) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(ids) == 0 {
		return len(b.log)
	}
	n := 0
	for _, id := range ids {
		n += b.times[id]
	}
	return n
}

// tried returns the number of attempts to publish the message.
func (b *broker) tried(id uuid.UUID) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tries[id]
}

// publisher connects one relay to the broker.
type publisher struct {
	b    *broker
	name string
}

// Publish implements [relay.Publisher].
func (p publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	return p.b.publish(ctx, p.name, messages)
}

// orderly is a publisher that claims to keep order by itself.
type orderly struct{ publisher }

// KeepsOrder implements [relay.Orderer].
func (orderly) KeepsOrder() bool { return true }

// byTopic is a publisher with one destination per topic.
type byTopic struct{ publisher }

// Destination implements [relay.Destinations].
func (byTopic) Destination(topic string) string { return topic }

// distinct returns how many different messages were accepted.
func (b *broker) distinct() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.times)
}

// replays returns the highest replay count of each accepted message.
func (b *broker) replays() map[uuid.UUID]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	most := make(map[uuid.UUID]int)
	for i := range b.log {
		most[b.log[i].id] = max(most[b.log[i].id], b.log[i].replay)
	}
	return most
}
