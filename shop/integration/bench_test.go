package integration_test

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

var (
	tenants = flag.Int("tenants", 50, "outboxes in the benchmarks")
	keep    = flag.Bool("keep", false, "keep the benchmarks' schemas for the next run")
	window  = flag.Duration("window", 20*time.Second, "length of each measurement")
	rate    = flag.Int("rate", 50, "messages a second of all quiet tenants together")
	flood   = flag.Int("flood", 0, "messages a second of the noisy tenant; 0 is as many as it can write")
)

// crowd runs a shop with default settings, and returns when it has counted every outbox.
func crowd(b *testing.B, s *site) (sh *shop.Shop, boxes []*outbox.Outbox) {
	b.Helper()
	s.stem = "shopbench" + strconv.Itoa(*tenants) + "_"
	e := s.entry("t", "*")
	e.Relay = relay.Config{Listen: s.isPostgres()}
	kept, err := shop.Expand(b.Context(), []shop.Entry{*e}, 0)
	s.must(err)
	for i := range *tenants {
		o, err := outbox.New(s.admin, s.dialect, outbox.Config{Schema: s.stem + strconv.Itoa(i), Notify: s.isPostgres()})
		s.must(err)
		if !*keep {
			b.Cleanup(func() { s.drop(strconv.Itoa(i)) })
		}
		if boxes = append(boxes, o); i >= len(kept)-1 {
			_, err = o.Migrate(b.Context())
			s.must(err)
		}
	}
	s.pool.SetMaxOpenConns(10)
	began := time.Now()
	log := slog.New(slog.NewTextHandler(b.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	sh, _ = s.run(shop.Config{Stats: true, Logger: log}, e)
	for started := false; !started; {
		time.Sleep(200 * time.Millisecond)
		list := sh.Status()
		if i := slices.IndexFunc(list, func(s shop.Status) bool { return errors.Is(s.Err, outbox.ErrNotReady) }); i >= 0 {
			b.Fatal(list[i].Err)
		}
		started = len(list) == *tenants && !slices.ContainsFunc(list, func(s shop.Status) bool { return s.Stats == nil })
	}
	b.ReportMetric(time.Since(began).Seconds(), "start-s")
	b.ReportMetric(0, "ns/op")
	time.Sleep(2 * time.Second)
	return sh, boxes
}

func report(b *testing.B, name string, latencies []time.Duration) {
	b.Helper()
	slices.Sort(latencies)
	for label, percent := range map[string]int{"p50": 50, "p95": 95, "max": 100} {
		b.ReportMetric(latencies[(len(latencies)-1)*percent/100].Seconds()*1000, name+"-"+label+"-ms")
	}
}

// trickle sends messages to random outboxes at a steady pace, and returns their latencies.
func trickle(s *site, boxes []*outbox.Outbox, n int, pace time.Duration, wake func(*outbox.Outbox)) []time.Duration {
	latencies := make([]time.Duration, n)
	var all sync.WaitGroup
	began := time.Now()
	for i := range n {
		time.Sleep(time.Until(began.Add(time.Duration(i) * pace)))
		all.Go(func() {
			o := boxes[rand.N(len(boxes))]
			id, committed := s.send(o, 0), time.Now()
			wake(o)
			time.Sleep(time.Second) // to poll the broker less
			latencies[i] = s.arrival(id).Sub(committed)
		})
	}
	all.Wait()
	return latencies
}

// BenchmarkIdle measures the cost of idle outboxes, and the latency of a message in one of them.
func BenchmarkIdle(b *testing.B) {
	onServers(b, func(b *testing.B, s *site) { //nolint:thelper // the benchmark's body
		sh, boxes := crowd(b, s)
		before := s.wire.requests.Load()
		time.Sleep(*window)
		b.ReportMetric(float64(s.wire.requests.Load()-before)/window.Seconds(), "requests/s")
		b.ReportMetric(float64(s.wire.open.Load()), "connections")
		report(b, "polled", trickle(s, boxes, 40, 110*time.Millisecond, func(*outbox.Outbox) {}))
		report(b, "woken", trickle(s, boxes, 40, 110*time.Millisecond, func(o *outbox.Outbox) {
			if o.Wake(); !s.isPostgres() {
				sh.Wake("t/" + o.Tables().Schema)
			}
		}))
	})
}

// BenchmarkNoisy measures busy tenants alone, and then beside one that floods its outbox.
func BenchmarkNoisy(b *testing.B) {
	onServers(b, func(b *testing.B, s *site) { //nolint:thelper // the benchmark's body
		_, boxes := crowd(b, s)
		measure := func(name string) {
			pace := time.Second / time.Duration(*rate)
			before := s.wire.requests.Load()
			latencies := trickle(s, boxes[1:], int(*window/pace), pace, func(*outbox.Outbox) {})
			b.ReportMetric(float64(s.wire.requests.Load()-before)/window.Seconds(), name+"-requests/s")
			inTime := 0
			for i, latency := range latencies {
				if time.Duration(i)*pace+latency <= *window {
					inTime++
				}
			}
			b.ReportMetric(float64(inTime)/window.Seconds(), name+"-msgs/s")
			report(b, name, latencies)
		}
		measure("alone")

		ctx, stop := context.WithCancel(b.Context())
		var noisy sync.WaitGroup
		began, before := time.Now(), s.broker.noise.Load()
		noisy.Go(func() {
			batch := slices.Repeat([]outbox.Message{{Topic: "noise", Type: "made", Payload: make([]byte, 200)}}, 100)
			for sent := 0; ctx.Err() == nil; sent += len(batch) {
				if *flood > 0 {
					time.Sleep(time.Duration(sent)*time.Second/time.Duration(*flood) - time.Since(began))
				}
				_, err := enqueue(boxes[0], batch...)
				s.must(err)
			}
		})
		measure("beside")
		b.ReportMetric(float64(s.broker.noise.Load()-before)/time.Since(began).Seconds(), "noise-msgs/s")
		stop()
		noisy.Wait()
		s.exec(s.admin, "DELETE FROM "+s.stem+"0.outbox")
	})
}
