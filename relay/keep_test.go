package relay_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// A deployment says how a service runs. Each instance has a relay with the default settings.
type deployment struct {
	seed       uint64 // of the traffic
	instances  int
	committers int  // how many instances commit, or 0 for all
	keys       int  // how many keys they use, or 0 for a thousand
	unwoken    int  // the percentage of commits without a wake-up
	passesOn   bool // a wake-up reaches all instances
	listens    bool
	consumer   bool
	oneWriter  bool
	sessions   bool          // the publisher has a session for each lane
	delay      time.Duration // what the network adds to each query
}

// deployed is a running deployment.
type deployed struct {
	deployment
	t        *testing.T
	m        *memory
	b        *service
	random   *rand.Rand
	boxes    []*outbox.Outbox
	stops    []func()
	claims   atomic.Int64
	delayNow atomic.Int64 // begins as delay
}

// listening is an engine on which relays can listen.
type listening struct{ *memory }

func (l listening) Bind(dialect.Tables) (dialect.Store, error) { return l, nil }

func (listening) Wake(context.Context, dialect.DB) error { return nil }

func (listening) Listen(ctx context.Context, _ *sql.DB, _ []dialect.Tables, _ func(int)) error {
	<-ctx.Done()
	return nil
}

// deploy calls test while the instances run.
func deploy(t *testing.T, d deployment, test func(f *deployed)) {
	t.Helper()
	listed(t, 8, func(t *testing.T, m *memory, _ *outbox.Outbox) {
		t.Logf("seed of the traffic: %d", d.seed)
		f := &deployed{deployment: d, t: t, m: m, b: newService(nil), random: rand.New(rand.NewPCG(d.seed, 0))}
		f.delayNow.Store(int64(d.delay))
		m.SingleWriter = d.oneWriter
		m.Around = func(_ context.Context, op string, _ int, do func() error) error {
			if op == "claim" {
				f.claims.Add(1)
			}
			time.Sleep(queryTime/2 + time.Duration(f.delayNow.Load()))
			return do()
		}
		if d.sessions {
			f.b.answer = func(ctx context.Context, _ relay.Message) error {
				passthrough.ReportLaneSession(ctx)
				return nil
			}
		}
		defer f.scaleTo(0)
		f.scaleTo(d.instances)
		test(f)
	})
}

// scaleTo starts or stops instances until n are running.
func (f *deployed) scaleTo(n int) {
	for len(f.boxes) > n {
		last := len(f.boxes) - 1
		f.stops[last]()
		f.boxes, f.stops = f.boxes[:last], f.stops[:last]
	}
	for len(f.boxes) < n {
		var engine dialect.Dialect = f.m
		if f.listens {
			engine = listening{f.m}
		}
		var publisher relay.Publisher = f.b.broker
		if f.consumer {
			f.b.identity = cmp.Or(f.b.identity, &handling.Consumer{Name: "service"})
			publisher = f.b
		}
		o := f.m.openAs(f.t, engine)
		f.stops = append(f.stops, run(f.t, o, publisher, relay.Config{Listen: f.listens}))
		f.boxes = append(f.boxes, o)
		time.Sleep(37 * time.Millisecond)
	}
}

// commit stores a message in a random instance.
func (f *deployed) commit() uuid.UUID {
	key := fmt.Sprint(f.random.IntN(cmp.Or(f.keys, 1000)))
	own := f.boxes[f.random.IntN(cmp.Or(f.committers, len(f.boxes)))]
	id := f.m.enqueue(f.t, own, outbox.Message{Key: key})[0]
	woken := f.random.IntN(100) >= f.unwoken
	for _, o := range f.boxes {
		if woken && (o == own || f.passesOn) {
			o.WakeKeys(key)
		}
	}
	return id
}

// traffic commits n messages at random moments. It returns the claims for each message, and the 99th percentile of their waits.
func (f *deployed) traffic(rate float64, n int) (claims float64, p99 time.Duration) {
	f.t.Helper()
	f.claims.Store(0)
	stored := make(map[[16]byte]time.Time)
	for range n {
		time.Sleep(time.Duration(f.random.ExpFloat64() * float64(time.Second) / rate))
		stored[f.commit()] = time.Now()
	}
	claims = float64(f.claims.Load()) / float64(n)
	for id := range stored {
		for len(f.b.times(id)) == 0 {
			time.Sleep(queryTime)
		}
	}
	p99 = f.b.waits(f.t, stored)[n*99/100]
	f.t.Logf("%g a second: %.2f claims for each message, p99 %v", rate, claims, p99)
	return claims, p99
}

// wantQuick checks that messages wait for no poll. At higher rates, more than 1% come while another instance holds their lane.
func (f *deployed) wantQuick(rate float64) {
	f.t.Helper()
	most := 5 * queryTime
	if rate > 10 {
		most = 12 * queryTime // half of the shortest wait between two polls
	}
	if _, p99 := f.traffic(rate, 600); p99 > most {
		f.t.Errorf("1%% of the messages waited over %v, want at most %v", p99, most)
	}
}

func (f *deployed) wantClaims(rate, most float64) {
	f.t.Helper()
	n := max(600, 60*int(min(rate, 25))) // keeping and freeing may alternate, so average over a minute
	if claims, _ := f.traffic(rate, n); claims > most {
		f.t.Errorf("%.2f claims for each message, want at most %v", claims, most)
	}
}

// The slowest rate outlasts a relay's distrust of its wake-ups.
func TestInstancesPublishTheirOwnMessages(t *testing.T) {
	level.Large(t)
	for _, instances := range []int{2, 3, 10} {
		for _, rate := range []float64{0.3, 3, 10, 30, 100} {
			t.Run(fmt.Sprintf("instances=%d,rate=%g", instances, rate), func(t *testing.T) {
				level.LongUnless(t, instances == 3 && rate == 10)
				deploy(t, deployment{instances: instances}, func(f *deployed) {
					f.traffic(10, 20*instances)
					f.wantQuick(rate)
				})
			})
		}
	}
}

// The lane of a service's only key is never idle for long. Its holder frees it every ten seconds, and then mostly loses it.
func TestInstancesShareOneKey(t *testing.T) {
	level.Long(t, "measures the claims and waits of several instances")
	const runs = 40
	var waited time.Duration
	for seed := range uint64(runs) {
		deploy(t, deployment{instances: 1, keys: 1, seed: seed}, func(f *deployed) {
			f.traffic(10, 10)
			f.scaleTo(3)
			began := time.Now()
			for claims := 0.0; claims < 0.8 && time.Since(began) < 5*time.Minute; {
				claims, _ = f.traffic(10, 20)
			}
			waited += time.Since(began)
		})
	}
	if mean, most := waited/runs, 25*time.Second; mean > most {
		t.Errorf("the instances took %v on average to share the lane, want at most %v", mean, most)
	}
}

// With one key, a few in a hundred messages come while another instance holds their lane.
func TestMessageInHeldLaneWaitsOnlyForTheRelease(t *testing.T) {
	level.Long(t, "measures the claims and waits of several instances")
	deploy(t, deployment{instances: 3, keys: 1}, func(f *deployed) {
		f.traffic(10, 1000)
		if _, p99 := f.traffic(10, 1000); p99 > 8*queryTime {
			t.Errorf("1%% of the messages waited over %v, want at most %v", p99, 8*queryTime)
		}
	})
}

// At five messages a second, a relay that keeps its lanes needs a claim for about every second one.
func TestWhoKeepsEmptiedLanes(t *testing.T) {
	for name, c := range map[string]struct {
		deployment
		rate, claims float64
	}{
		"one instance":                {deployment{instances: 1}, 5, 0.6},
		"one instance, half unwoken":  {deployment{instances: 1, unwoken: 50}, 5, 0.6},
		"the same, and busier":        {deployment{instances: 1, unwoken: 50}, 100, 0.03},
		"the same, with one key":      {deployment{instances: 1, unwoken: 50, keys: 1}, 5, 0.04},
		"one instance and a standby":  {deployment{instances: 2, committers: 1}, 5, 0.6},
		"relays without wake-ups":     {deployment{instances: 3, unwoken: 100}, 5, 0.6},
		"relays that listen":          {deployment{instances: 3, listens: true}, 5, 0.6},
		"wake-ups that are passed on": {deployment{instances: 3, passesOn: true}, 5, 3 * 0.6}, // all three try each claim
		"consumers":                   {deployment{instances: 3, consumer: true}, 5, 0.6},
		"a single writer":             {deployment{instances: 3, oneWriter: true}, 5, 0.6},
		"a session for each lane":     {deployment{instances: 3, sessions: true}, 5, 0.6},
		"heavier traffic":             {deployment{instances: 3}, 400, 0.1},
		"a distant server":            {deployment{instances: 3, delay: 5 * time.Millisecond}, 50, 0.1},
		"heavier traffic, unwoken":    {deployment{instances: 3, unwoken: 90}, 25, 0.3},
	} {
		t.Run(name, func(t *testing.T) {
			level.LongUnless(t, name == "one instance" || name == "consumers")
			deploy(t, c.deployment, func(f *deployed) {
				f.traffic(c.rate, max(300, 10*int(c.rate)))
				f.wantClaims(c.rate, c.claims)
			})
		})
	}
}

func TestKeepingFollowsTrafficAndInstances(t *testing.T) {
	level.Long(t, "measures the claims and waits of several instances")
	deploy(t, deployment{instances: 1}, func(f *deployed) {
		f.traffic(10, 200)
		f.scaleTo(3)
		f.traffic(10, 60)
		f.wantQuick(10)

		f.traffic(1000, 1000)
		f.wantClaims(1000, 0.02)
		f.traffic(10, 100)
		f.wantQuick(10)

		f.scaleTo(1)
		f.traffic(5, 100)
		f.wantClaims(5, 0.6)
	})
}

// The instances keep their lanes while claims are slow, and then have few claims to learn from.
func TestInstancesNoticeQuickerClaims(t *testing.T) {
	level.Long(t, "measures the claims and waits of several instances")
	deploy(t, deployment{instances: 3, delay: 5 * time.Millisecond}, func(f *deployed) {
		f.traffic(100, 1000)
		f.wantClaims(100, 0.1)
		f.delayNow.Store(0)
		f.traffic(100, 4000)
		if claims, _ := f.traffic(100, 600); claims < 0.5 {
			t.Errorf("%.2f claims for each message, want about one", claims)
		}
	})
}

// No lane is ever idle at this rate, so only a release on trial lets the new instances claim one.
func TestBusyInstancesSoonNoticeEachOther(t *testing.T) {
	level.Long(t, "measures the claims and waits of several instances")
	for seed := range uint64(3) {
		deploy(t, deployment{instances: 1, seed: seed}, func(f *deployed) {
			f.traffic(100, 200)
			f.scaleTo(3)
			f.traffic(100, 200)
			f.wantQuick(100)
		})
	}
}

// Retries that an open breaker delays are due at every poll, and must not cost a claim each time.
func TestFailingLaneIsKept(t *testing.T) {
	level.Long(t, "measures the claims and waits of several instances")
	deploy(t, deployment{instances: 3}, func(f *deployed) {
		f.b.answer = failingTopic("down", errAway)
		f.traffic(10, 100)
		f.m.enqueue(t, f.boxes[0], slices.Repeat([]outbox.Message{{Topic: "down"}}, 40)...)
		f.traffic(1, 10)
		f.wantClaims(1, 4) // the instances take turns in the failing lanes
	})
}
