package citus_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// BenchmarkTenants measures each node's CPU time while one shop with the default settings serves 100 tenants.
// Zero workers stand for PostgreSQL without Citus. Run it with -benchtime=1x.
func BenchmarkTenants(b *testing.B) {
	for _, workers := range []int{0, 1, 2, 4} {
		b.Run(fmt.Sprint("workers=", workers), func(b *testing.B) {
			s := newScale(b, workers)
			b.Run("idle", s.measureIdle)
			s.send(b, traffic{transactions: 200, size: 1, interval: 40 * time.Millisecond}) // warms the sessions' caches
			b.Run("single", func(b *testing.B) {
				s.measure(b, traffic{transactions: 300, size: 1, interval: 40 * time.Millisecond})
			})
			b.Run("batched", func(b *testing.B) {
				s.measure(b, traffic{transactions: 30, size: 1000, interval: time.Second})
			})
		})
	}
}

// traffic is a series of transactions, which go to the tenants in turn. Each enqueues size messages in one call.
type traffic struct {
	transactions, size int
	interval           time.Duration
}

// A scale weighs a cluster's work. It is also the shop's publisher and observer.
type scale struct {
	*rig
	boxes []*outbox.Outbox
	// unpublished counts messages, and lanes the leases that are held.
	unpublished, lanes atomic.Int64
}

func newScale(b *testing.B, workers int) *scale {
	b.Helper()
	s := new(scale)
	if workers == 0 {
		s.rig = newRig(b, &citus.Cluster{Coordinator: citus.StartPlain(b)})
	} else {
		s.rig = newRig(b, citus.Start(b, workers))
	}
	for i := range 100 {
		schema := fmt.Sprint("tenant_", i)
		s.boxes = append(s.boxes, s.migrate(schema))
		if workers > 0 {
			s.distribute(schema)
		}
	}
	for _, node := range s.nodes() { // otherwise autovacuum does it during a measurement
		_, err := s.open(node.DSN).ExecContext(b.Context(), `VACUUM ANALYZE pg_class, pg_attribute, pg_depend, pg_type, pg_index, pg_constraint`)
		s.ok(err)
	}
	db := s.open(s.Coordinator.DSN)
	log := slog.New(slog.NewTextHandler(b.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	running, _ := s.runShop(shop.Config{Logger: log}, allTenants(db, s, relay.Config{Observer: s}))
	s.awaitServed(running, len(s.boxes))
	return s
}

func (s *scale) Publish(_ context.Context, messages []relay.Message) []error {
	s.unpublished.Add(-int64(len(messages)))
	return nil
}

func (s *scale) Observe(e relay.Event) {
	switch e.(type) {
	case relay.Claimed:
		s.lanes.Add(1)
	case relay.Released:
		s.lanes.Add(-1)
	}
}

// send enqueues the traffic with two producers, and waits until the shop is done with it.
func (s *scale) send(b *testing.B, t traffic) {
	b.Helper()
	s.unpublished.Add(int64(t.transactions * t.size))
	ticks := time.Tick(t.interval)
	var producers sync.WaitGroup
	for first := range 2 {
		producers.Go(func() {
			for i := first; i < t.transactions; i += 2 {
				<-ticks
				if err := s.enqueue(s.boxes[i%len(s.boxes)], t.size); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	producers.Wait()
	await.True(b, "the shop to finish", func() bool { return s.unpublished.Load() == 0 && s.lanes.Load() == 0 })
}

func (s *scale) enqueue(box *outbox.Outbox, n int) error {
	messages := make([]outbox.Message, n)
	for i := range messages {
		messages[i] = outbox.Message{Topic: "accounts", Type: "changed", Key: rand.Text(), Payload: make([]byte, 200)}
	}
	tx, err := s.db.BeginTx(s.Context(), nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := box.Enqueue(s.Context(), tx, messages...); err != nil {
		return err
	}
	return tx.Commit()
}

func (s *scale) measure(b *testing.B, t traffic) {
	b.Helper()
	before := s.cpu(b)
	for b.Loop() {
		s.send(b, t)
	}
	messages := float64(b.N * t.transactions * t.size)
	s.report(b, before, messages, "µs/msg")
	b.ReportMetric(messages/b.Elapsed().Seconds(), "msg/s")
}

func (s *scale) measureIdle(b *testing.B) {
	time.Sleep(10 * time.Second) // for the first polls and heartbeats
	began := time.Now()          // reading the nodes takes time too
	before := s.cpu(b)
	for b.Loop() {
		time.Sleep(10 * time.Second)
	}
	s.report(b, before, float64(time.Since(began).Milliseconds()), "ms/s")
}

func (s *scale) nodes() []*citus.Node { return append([]*citus.Node{s.Coordinator}, s.Workers...) }

func (s *scale) cpu(b *testing.B) (times []time.Duration) {
	b.Helper()
	for _, node := range s.nodes() {
		times = append(times, node.CPU(b))
	}
	return times
}

// report reports the microseconds that each node has used since before, divided by per.
func (s *scale) report(b *testing.B, before []time.Duration, per float64, unit string) {
	b.Helper()
	for i, now := range s.cpu(b) {
		name := "coordinator"
		if i > 0 {
			name = fmt.Sprint("worker", i)
		}
		b.ReportMetric(float64((now-before[i]).Microseconds())/per, name+"-"+unit)
	}
}
