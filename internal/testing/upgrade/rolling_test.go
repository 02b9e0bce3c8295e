//go:build unix

package upgrade

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	resolved "github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/releases"
	"github.com/outbox-suite/outbox/relay"
)

// oldestSchema is the oldest schema on which the last release runs.
const oldestSchema = 7

// TestUpgradeAndRollback replaces the last release with the working tree under traffic, and then brings it back.
func TestUpgradeAndRollback(t *testing.T) {
	level.Gate(t, "builds the last release")
	last := releases.Last()
	command := releases.Build(t, last.Checkout(t), "./cmd/outbox")
	for _, schema := range slices.Compact([]int{last.Schema, oldestSchema}) {
		t.Run(fmt.Sprint("from schema ", schema), func(t *testing.T) {
			if schema != last.Schema {
				level.Long(t, "repeats the upgrade with a migration")
			}
			onEach(t, func(t *testing.T, e engine, server string) { e.roll(t, server, command, schema) })
		})
	}
	t.Run("new file", func(t *testing.T) { testNewFile(t, command) })
	t.Run("tenants", func(t *testing.T) { testTenantsAfterRollback(t, command) })
}

// The released program parks these messages before the upgrade: one is scheduled, one dies, and
// one is held behind it.
const (
	scheduledLine = `{"id":"0198c0de-0000-7000-8000-000000000001","topic":"t","type":"y","key":"later","available_in":"24h","data":{"Key":"later","N":0}}` + "\n"
	stuckLines    = `{"topic":"t","type":"y","key":"stuck","data":{"Key":"stuck","N":0}}
{"topic":"t","type":"y","key":"stuck","data":{"Key":"stuck","N":1}}
`
)

// roll follows docs/operate/upgrading.md. No message may be lost, overtake another of its key, or pass a pause.
func (e engine) roll(t *testing.T, server, command string, schema int) {
	t.Helper()
	db, dsn := e.database(t, server)
	e.apply(t, db, e.frozen(t, schema))
	released := program{command, dsn}
	current, err := outbox.New(db, e.dialect, outbox.Config{Lanes: e.lanes()})
	must(t, err)
	s := &site{current, t, e, dsn}
	l := &load{t: t, next: make(map[string]int)}
	endpoint := httptest.NewServer(l)
	defer endpoint.Close()

	// The release works alone, also during the migration.
	stopRelay := released.relay(t, endpoint.URL)
	released.run(t, scheduledLine+stuckLines, "enqueue")
	l.released.enqueued.Add(3)
	s.awaitParked(map[string]int{"scheduled": 1, "dead": 1, "held": 1})
	l.mended.Store(true)
	stopProducer := l.produceReleased(released)
	defer stopProducer()
	l.progress(&l.released)
	s.must(s.Migrate(t.Context()))
	l.progress(&l.released)

	// Both work, until the rollout stops the release's relay.
	stopCurrent := l.runCurrent(current)
	defer stopCurrent()
	l.progress(&l.released, &l.current)
	stopRelay()
	l.control(s, released)
	l.meetControls(s, "upgraded")
	l.progress(&l.current)

	// Both work again, until the rollback stops the current program.
	released.run(t, "", "migrate")
	var status struct{ Problems []string }
	if err := json.Unmarshal([]byte(released.run(t, "", "status", "--json")), &status); err != nil || len(status.Problems) > 0 {
		t.Fatalf("the release's status reports the problems %q (error %v), want none", status.Problems, err)
	}
	released.refuses(t, scheduledLine, "is enqueued already", "enqueue")
	stopRelay = released.relay(t, endpoint.URL)
	l.progress(&l.released, &l.current)
	l.awaitObedience(s, 2)
	stopCurrent()
	l.meetControls(s, "rolled back")
	l.progress(&l.released)

	stopProducer()
	released.run(t, "", "parked")
	l.controlled.Store(false)
	for _, topic := range pausedTopics {
		released.run(t, "", "resume", "--topic", topic)
	}
	released.run(t, "", "pace", "--topic", "paced", "--off")
	released.run(t, "", "requeue", "--state", "dead")
	released.run(t, "", "requeue", "--state", "scheduled")
	// The released program's migration has left the routines alone, and its relay publishes their messages.
	if routines, ok := sqlroutine.Of(resolved.Of(current)); ok {
		for n := range 3 {
			l.current.enqueued.Add(1)
			must(t, current.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := routines.Enqueue(ctx, tx, call("routine", fmt.Sprintf(`{"Key":"routine","N":%d}`, n)))
				return err
			}))
		}
	}
	l.until("every message", func() bool { return l.waiting() == 0 })
	stopRelay()
	e.hasSchema(t, db, e.newSchema(t, server))
	t.Logf("the released relay delivered %d messages, the current one %d", l.released.delivered.Load(), l.current.delivered.Load())
}

// pausedTopics holds the topic that the release pauses, and the one that the current program pauses.
var pausedTopics = []string{"paused.released", "paused.current"}

// control pauses a topic with each program. It also limits a topic to one message an hour, and uses that up.
func (l *load) control(s *site, released program) {
	l.t.Helper()
	operator, err := s.As("operator", "")
	s.ok(err)
	released.run(l.t, "", "pause", "--topic", pausedTopics[0])
	s.ok(operator.Pause(l.t.Context(), outbox.Scope{Topic: pausedTopics[1]}, 0))
	s.ok(operator.Pace(l.t.Context(), outbox.Scope{Topic: "paced"}, 1.0/3600))
	l.controlled.Store(true)
	l.awaitObedience(s, 1)
	s.ok(s.enqueue(nth("paced", "paced", 0)))
	l.current.enqueued.Add(1)
	l.until("the first paced message", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.next["paced"] == 1
	})
}

// awaitObedience waits until this many relays run, and all have confirmed the controls.
func (l *load) awaitObedience(s *site, relays int) {
	l.t.Helper()
	l.until("the relays to obey", func() bool {
		running, _ := s.Relays(l.t.Context())
		ob, err := s.Obedience(l.t.Context())
		return err == nil && len(running) == relays && len(ob.Pending)+len(ob.Unaware) == 0
	})
}

// meetControls gives the running relay a new key with two messages in each controlled topic, and a message
// that is past its deadline. It waits until the relay has put them all aside.
func (l *load) meetControls(s *site, phase string) {
	l.t.Helper()
	late := nth("t", "late", 1) // a delivery would be out of order
	late.ID, late.Deadline = uuid.New(), time.Now().Add(-time.Hour)
	s.ok(s.enqueue(late))
	l.until("an expired message", func() bool { return s.standing(late.ID).State == outbox.Expired })
	for _, topic := range append([]string{"paced"}, pausedTopics...) {
		first, second := nth(topic, topic+" "+phase, 0), nth(topic, topic+" "+phase, 1)
		first.ID, second.ID = uuid.New(), uuid.New()
		s.ok(s.enqueue(first, second))
		l.current.enqueued.Add(2)
		l.until("a shelved message in "+topic, func() bool {
			return s.standing(first.ID).State == outbox.Shelved && s.standing(second.ID).State == outbox.Held
		})
	}
}

// nth returns the nth message of a key.
func nth(topic, key string, n int) outbox.Message {
	return outbox.Message{Topic: topic, Type: "y", Key: key, Payload: fmt.Appendf(nil, `{"Key":%q,"N":%d}`, key, n)}
}

// event is the payload: the nth message of its key.
type event struct {
	Key string
	N   int
}

// work counts what one program has done.
type work struct {
	enqueued, delivered atomic.Int64
	// yields makes the program's broker unavailable, so that its relay leaves the lanes to the other program's relay.
	yields atomic.Bool
}

// load produces with both programs and consumes from both relays.
type load struct {
	t                 *testing.T
	released, current work
	// mended makes the consumer accept the messages of the key "stuck".
	mended atomic.Bool
	// controlled is set while no paused message may arrive.
	controlled atomic.Bool

	mu   sync.Mutex
	next map[string]int // by key
}

func (l *load) waiting() int64 {
	return l.released.enqueued.Load() + l.current.enqueued.Load() - l.released.delivered.Load() - l.current.delivered.Load()
}

// consume ignores a repeated message and reports one that overtook another or passed a pause.
func (l *load) consume(by *work, e event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch next := l.next[e.Key]; {
	case l.controlled.Load() && strings.HasPrefix(e.Key, "paused"):
		l.t.Errorf("key %s: message %d came during a pause", e.Key, e.N)
	case e.N > next:
		l.t.Errorf("key %s: message %d came before %d", e.Key, e.N, next)
	case e.N == next:
		l.next[e.Key]++
		by.delivered.Add(1)
	}
}

// ServeHTTP consumes from the released relay.
func (l *load) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if l.released.yields.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	var e struct{ Data event }
	if err := json.NewDecoder(r.Body).Decode(&e); err != nil || e.Data.Key == "" {
		l.t.Errorf("received %+v, %v, want an event with a key", e, err)
	}
	if e.Data.Key == "stuck" && !l.mended.Load() {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	l.consume(&l.released, e.Data)
}

// Publish consumes from the current relay.
func (l *load) Publish(_ context.Context, messages []relay.Message) []error {
	if l.current.yields.Load() {
		return slices.Repeat([]error{relay.Unavailable(errors.New("yielding"))}, len(messages))
	}
	errs := make([]error, len(messages))
	for i, m := range messages {
		var e event
		errs[i] = json.Unmarshal(m.Payload, &e)
		l.consume(&l.current, e)
	}
	return errs
}

// keys is the number of each producer's keys.
const keys = 16

// rounds returns how many of a producer's rounds are delivered whole.
func (l *load) rounds(name string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	least := math.MaxInt
	for i := range keys {
		least = min(least, l.next[fmt.Sprint(name, i)])
	}
	return least
}

// produce enqueues rounds of one message for each of its keys, until stop. While it is three rounds
// ahead of the relays, it enqueues only one a second.
func (l *load) produce(name string, by *work, enqueue func([]outbox.Message)) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		var last time.Time
		for n := 0; !stopped.Load() && !l.t.Failed(); time.Sleep(20 * time.Millisecond) {
			ahead := n >= l.rounds(name)+3
			if ahead && time.Since(last) < time.Second {
				continue
			}
			round := make([]outbox.Message, keys)
			for i := range round {
				round[i] = nth("t", fmt.Sprint(name, i), n)
			}
			enqueue(round)
			by.enqueued.Add(int64(len(round)))
			last = time.Now()
			n++
		}
	})
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

// produceReleased starts a process for each round, so the released program checks the schema each time.
func (l *load) produceReleased(p program) (stop func()) {
	return l.produce("released", &l.released, func(round []outbox.Message) {
		p.run(l.t, lines(l.t, round...), "enqueue", "--tx-size", "4")
	})
}

// runCurrent starts the current program's producer and relay.
func (l *load) runCurrent(o *outbox.Outbox) (stop func()) {
	r, err := relay.New(o, l, relay.Config{BreakerMax: time.Second})
	if err != nil {
		l.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(ctx); err != nil {
			l.t.Errorf("current relay: %v", err)
		}
	})
	stopProducer := l.produce("current", &l.current, func(round []outbox.Message) {
		if err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := o.Enqueue(ctx, tx, round...)
			return err
		}); err != nil {
			l.t.Errorf("current producer: %v", err)
		}
	})
	return func() {
		stopProducer()
		cancel()
		running.Wait()
	}
}

// progress waits until each program has enqueued and delivered more messages. Either relay can keep
// all lanes forever, so the first relay that has delivered enough gives its lanes up.
func (l *load) progress(programs ...*work) {
	l.t.Helper()
	enqueued, delivered := make(map[*work]int64), make(map[*work]int64)
	for _, w := range programs {
		enqueued[w], delivered[w] = w.enqueued.Load()+keys, w.delivered.Load()+keys
	}
	l.until("progress", func() bool {
		waits := slices.ContainsFunc(programs, func(w *work) bool { return w.delivered.Load() <= delivered[w] })
		for _, w := range programs {
			w.yields.Store(waits && w.delivered.Load() > delivered[w])
		}
		return !waits && !slices.ContainsFunc(programs, func(w *work) bool { return w.enqueued.Load() <= enqueued[w] })
	})
}

// until waits until done reports true, or the test has failed.
func (l *load) until(what string, done func() bool) {
	l.t.Helper()
	await.NoError(l.t, what, func(context.Context) error {
		if done() {
			return nil
		}
		if l.t.Failed() {
			l.t.FailNow()
		}
		return fmt.Errorf("the released program enqueued %d and delivered %d, the current one %d and %d",
			l.released.enqueued.Load(), l.released.delivered.Load(), l.current.enqueued.Load(), l.current.delivered.Load())
	})
}
