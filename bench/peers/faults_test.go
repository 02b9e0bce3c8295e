package main

import (
	"context"
	"errors"
	"log"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/relay"
)

// faults are the drains after a fault. They work only with our relay.
var faults = []measure[*relayTrial]{
	{name: "outage", run: (*relayTrial).drainAfterOutage},
	{name: "kill", run: (*relayTrial).drainAfterKill},
}

// drainAfterOutage commits a backlog while the relay runs and its broker is down. It times the backlog
// from the first accepted message to the last, which leaves out the breaker's random delay.
func (t *relayTrial) drainAfterOutage(ctx context.Context) ([]float64, error) {
	var up atomic.Bool
	o := t.Relays[0].(ours)
	o.Wrap = func(p relay.Publisher) relay.Publisher { return batching{p, &up} }
	t.Relays[0] = o
	sendSlowly := func(ctx context.Context, messages ...outbox.Message) error {
		defer time.Sleep(50 * time.Millisecond)
		return t.Producer.Send(ctx, messages...)
	}
	b := trial.NewBroker(t.messages)
	err := t.Run(ctx, b, func(ctx context.Context) error {
		if err := source.Fill(ctx, t.messages, 1, sendSlowly); err != nil {
			return err
		}
		time.Sleep(500 * time.Millisecond) // the relay meets the last messages too
		up.Store(true)
		return b.Await(ctx, t.messages)
	})
	return []float64{trial.PerSecond(t.messages, b.Span())}, errors.Join(err, checkOrder(b))
}

// batching is a publisher like Kafka's. It reports an outage until its broker is up.
type batching struct {
	broker relay.Publisher
	up     *atomic.Bool
}

func (batching) KeepsOrder() bool { return true }

func (p batching) Publish(ctx context.Context, messages []relay.Message) []error {
	time.Sleep(2 * time.Millisecond)
	if !p.up.Load() {
		return slices.Repeat([]error{relay.Unavailable(errors.New("the broker is down"))}, len(messages))
	}
	return p.broker.Publish(ctx, messages)
}

// owner names both the killed relay and its successor, which therefore waits for no lease.
const owner = "bench"

// drainAfterKill times a backlog on which another process was working when it was killed.
func (t *relayTrial) drainAfterKill(ctx context.Context) ([]float64, error) {
	if err := t.fill(ctx, t.messages); err != nil {
		return nil, err
	}
	if err := killRelay(ctx, t.db); err != nil {
		return nil, err
	}
	o := t.Relays[0].(ours)
	o.Config.Owner = owner
	o.Wrap = func(p relay.Publisher) relay.Publisher { return serial{p} }
	t.Relays[0] = o
	b := trial.NewBroker(t.messages)
	took, err := t.Drain(ctx, b, t.messages)
	return []float64{trial.PerSecond(t.messages, took)}, errors.Join(err, checkOrder(b))
}

// serial is a publisher like a webhook's.
type serial struct{ broker relay.Publisher }

func (serial) OneByOne(string) bool { return true }

func (p serial) Publish(ctx context.Context, messages []relay.Message) []error {
	time.Sleep(10 * time.Millisecond)
	return p.broker.Publish(ctx, messages)
}

const (
	victimDSN  = "OUTBOX_PEERS_VICTIM_DSN" // this variable turns the test binary into the relay to kill
	victimBusy = "publishing"              // what that relay logs at each call
)

// killRelay starts a relay in another process, and kills it during its first calls.
func killRelay(ctx context.Context, db *database) error {
	dsn := db.dsn
	if db.engine == sqliteEngine {
		dsn = "sqlite:" + dsn
	}
	victim, err := launch([]string{victimDSN + "=" + dsn}, os.Args[0], "-test.run=^$")
	if err != nil {
		return err
	}
	defer victim.kill()
	err = victim.until(ctx, func(context.Context) error {
		if !strings.Contains(victim.Log(), victimBusy) {
			return errors.New("the relay does not publish")
		}
		return nil
	})
	time.Sleep(200 * time.Millisecond) // it claims its other lanes
	return err
}

func TestMain(m *testing.M) {
	becomeProxyIfAsked()
	if dsn := os.Getenv(victimDSN); dsn != "" {
		log.Fatal(runVictim(context.Background(), dsn))
	}
	m.Run()
}

// runVictim runs a relay whose calls get no answer, so that it leaves the whole backlog.
func runVictim(ctx context.Context, dsn string) error {
	e, err := engineOf(dsn)
	if err != nil {
		return err
	}
	db, err := e.open(strings.TrimPrefix(dsn, "sqlite:"))
	if err != nil {
		return err
	}
	box, err := outbox.New(db, e.dialect, outbox.Config{})
	if err != nil {
		return err
	}
	silent := relay.PublisherFunc(func(context.Context, []relay.Message) []error {
		log.Print(victimBusy)
		select {}
	})
	r, err := relay.New(box, serial{silent}, relay.Config{Owner: owner})
	if err != nil {
		return err
	}
	return r.Run(ctx)
}

// tryOnSQLite runs a measure with a small backlog.
func tryOnSQLite(t *testing.T, m measure[*relayTrial]) []float64 {
	t.Helper()
	s := &session{engine: sqliteEngine, dsn: "sqlite:" + t.TempDir()}
	figures, err := s.inDatabase(t.Context(), func(db *database) ([]float64, error) {
		return tryRelay(t.Context(), db, workload{messages: 100}, m, ours{apart: true}.open)
	})
	if err != nil {
		t.Fatal(err)
	}
	return figures
}

func TestDrainsAfterFaults(t *testing.T) {
	for _, m := range faults {
		t.Run(m.name, func(t *testing.T) {
			if rate := tryOnSQLite(t, m)[0]; rate <= 0 {
				t.Errorf("got a rate of %v, want one above 0", rate)
			}
		})
	}
}

func TestKilledRelayKeepsItsLanes(t *testing.T) {
	var lanes int
	tryOnSQLite(t, measure[*relayTrial]{run: func(r *relayTrial, ctx context.Context) ([]float64, error) {
		if err := r.fill(ctx, r.messages); err != nil {
			return nil, err
		}
		if err := killRelay(ctx, r.db); err != nil {
			return nil, err
		}
		return nil, r.db.own.QueryRowContext(ctx, "SELECT count(*) FROM outbox_lane WHERE owner = ?", owner).Scan(&lanes)
	}})
	if lanes == 0 {
		t.Error("the killed relay owns no lane, so its successor would see a plain backlog")
	}
}
