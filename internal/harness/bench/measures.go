package bench

import (
	"context"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/relay"
)

// Measure is a named measurement.
type Measure struct {
	// Name identifies the measure for Options.Match.
	Name string
	// About says in one sentence what is measured, and against what.
	About string
	// Target is always empty.
	Target string

	run func(ctx context.Context, r *run) error
}

// Measures returns all measures, in the order in which they are taken.
func Measures() []Measure {
	return []Measure{
		{
			Name:  "enqueue",
			About: "a business transaction with 1, 10 and 100 messages, by 1 and 8 writers, against hand-written INSERTs of the same columns and against the transaction without messages",
			run:   enqueueCost,
		},
		{
			Name: "drain",
			About: "messages per second from a backlog to a discarding publisher, at four batch sizes and two payload sizes, " +
				"with and without retention, one relay against one hand-written loop",
			run: drainRates,
		},
		{
			Name: "cpu",
			About: "CPU time per 1,000 drained messages for the machine, this process and the rest (server and kernel), with " +
				"CPU utilization and disk flushes where available, against both loops",
			run: processorTime,
		},
		{
			Name:  "workers",
			About: "the drain rate of one relay with 1, 2, 4 and 8 workers, against as many concurrent hand-written loops, which keep no order",
			run:   workerRates,
		},
		{
			Name: "relays",
			About: "the drain rate of 1, 2 and 4 warmed-up relays with 4 workers each, in one process with separate pools " +
				"and in separate processes, against one relay",
			run: relayRates,
		},
		{
			Name: "slow-publisher",
			About: "messages per second over 1,000 keys with a 1 ms publish, for one and two relays against the sequential " +
				"loop; and two relays against one with a 50 ms publish, where neither database nor CPU is the limit",
			run: slowPublisher,
		},
		{
			Name:  "beside-slow",
			About: "the time from the commit to the publish while every lane has a publish of 5 s under way, against the same without",
			run:   besideSlow,
		},
		{
			Name:  "uneven-publisher",
			About: "the drain rate over 10,000 keys when publishes take 1 to 200 ms, or when 1% take 5 s, against even publishes",
			run:   unevenPublisher,
		},
		{
			Name:  "growth",
			About: "the drain rate from backlogs of 10,000 messages up to millions",
			run:   growth,
		},
		{
			Name:  "idle-poll",
			About: "the duration of an empty poll with many done messages, against empty tables and against the loop",
			run:   idlePoll,
		},
		{
			Name:  "latency",
			About: "the time from the commit to the publish at a steady rate, with wake-ups within the process and with polling, against the loop with a pause of 100 ms",
			run:   latency,
		},
		{
			Name: "steady",
			About: "a message's latency and what it costs the server at 500 and 2,000 a second with default settings, polling and woken: CPU time in the " +
				"relay's sessions, and writing commits and log bytes beyond the producers', against the loop with a pause of 25 ms",
			run: steady,
		},
		{
			Name:  "blocked-key",
			About: "the drain rate of all other keys while one blocked key holds back a great many messages, against the same without",
			run:   blockedKey,
		},
		{
			Name:  "old-snapshot",
			About: "the drain rate in cycles of fill and drain while a transaction keeps an old snapshot open, against the same without, and the loop's likewise",
			run:   oldSnapshot,
		},
		{
			Name:  "busy",
			About: "the drain rate while 8 writers enqueue, and the writers' 99th percentile with and without a relay, against the loop",
			run:   busy,
		},
		{
			Name:  "memory",
			About: "allocations and bytes per drained message for the whole process, including the driver, and heap growth over a long drain",
			run:   memory,
		},
		{
			Name:  "round-trips",
			About: "statements, begins and commits per drained message",
			run:   roundTrips,
		},
		{
			Name:  "rows-locked",
			About: "rows locked just before the commit of a batch with one failure, against a turn of the loop",
			run:   rowsLocked,
		},
		{
			Name:  "log-bytes",
			About: "bytes that the server writes to its log for each message, when it is enqueued and when it is drained",
			run:   logBytes,
		},
		{
			Name:  "idle-cpu",
			About: "CPU time per minute of an idle relay, against the loop with a pause of 100 ms",
			run:   idleCPU,
		},
	}
}

func bytesOf(size int) string {
	if size >= 1024 {
		return fmt.Sprintf("%d KiB", size/1024)
	}
	return fmt.Sprintf("%d B", size)
}

func drainRates(ctx context.Context, r *run) error {
	for _, size := range []int{small, large} {
		for _, batch := range []int{1, 10, 100, 1000} {
			what := fmt.Sprintf("batch %d, %s", batch, bytesOf(size))
			got, err := r.rounds(ctx, r.opts.Rounds, what, r.four(batch, r.drained(r.scale.batch(batch, size), size, rate))...)
			if err != nil {
				return err
			}
			for i, k := range retentions {
				for j, f := range forms {
					w := row{
						what: fmt.Sprintf("%s, retention %s", what, k), unit: "messages/s",
						ours: got[i][0], against: f, base: got[len(retentions)+j][0],
					}
					if batch == 1000 && size == small {
						// drain/update/0, drain/delete/24h, …
						w.goal = fmt.Sprintf("drain/%s/%s", strings.ToLower(strings.Fields(f)[2]), k)
					}
					r.emit(w)
				}
			}
			if size == small {
				chart := Chart{Title: "Drain by batch size, 200 B", X: "batch", Y: "messages/s", Log: true}
				r.plot(chart, "relay, retention 0", float64(batch), got[0][0])
				r.plot(chart, "relay, retention 24 h", float64(batch), got[1][0])
				r.plot(chart, "hand-written loop", float64(batch), got[2][0])
			}
		}
	}
	return nil
}

func workerRates(ctx context.Context, r *run) error {
	drain := r.drained(r.scale.batch(1000, small), small, rate)
	counts := []int{1, 2, 4, 8}
	var sides []trial.Side
	for _, workers := range counts {
		cfg := relay.Config{Batch: 1000, Retention: relay.NoRetention, Workers: workers}
		sides = append(sides,
			r.side(fmt.Sprintf("%d workers", workers), fleet{config: cfg}, drain),
			r.side(fmt.Sprintf("%d loops", workers), loops{count: workers}, drain))
	}
	got, err := r.rounds(ctx, r.opts.Rounds, "batch 1000", sides...)
	if err != nil {
		return err
	}
	chart := Chart{Title: "Drain by workers", X: "workers", Y: "messages/s"}
	for i, workers := range counts {
		ours, base := got[2*i][0], got[2*i+1][0]
		r.emit(row{
			what: fmt.Sprintf("workers %d", workers), unit: "messages/s", ours: ours,
			against: fmt.Sprintf("loops beside each other: %d", workers), base: base,
		})
		r.plot(chart, "relay", float64(workers), ours)
		r.plot(chart, "hand-written loops", float64(workers), base)
	}
	return nil
}

func relayRates(ctx context.Context, r *run) error {
	n := r.scale.batch(1000, small)
	cfg := relay.Config{Batch: 1000, Retention: relay.NoRetention, PollMax: PollMax}
	counts := []int{1, 2, 4}
	chart := Chart{Title: "Drain by relays", X: "relays", Y: "messages/s"}
	compare := func(what, single, plural, more string, start starter) error {
		var sides []trial.Side
		for _, count := range counts {
			sides = append(sides, r.side(fmt.Sprintf("%s: %d", plural, count), fleet{relays: count, config: cfg}, r.warmDrainRate(n, start)))
		}
		got, err := r.rounds(ctx, r.opts.Rounds, what, sides...)
		if err != nil {
			return err
		}
		for i, count := range counts {
			if count > 1 {
				r.emit(row{
					what: fmt.Sprintf("relays %d%s", count, more), unit: "messages/s", ours: got[i][0], against: "one " + single, base: got[0][0],
					goal: fmt.Sprintf("relays/%d", count),
				})
			}
			r.plot(chart, plural+", publishing takes no time", float64(count), got[i][0])
		}
		return nil
	}
	err := compare("batch 1000", "relay", "relays", "", inProcess)
	if err != nil || r.target.Process == nil {
		return err
	}
	return compare("processes", "process", "processes", ", each a process", r.asProcess)
}

func growth(ctx context.Context, r *run) error {
	const loopMost = 1_000_000 // larger sizes add nothing to the loop's curve
	chart := Chart{Title: "Drain by size of the backlog", X: "ready messages", Y: "messages/s", Log: true}
	for _, n := range r.scale.sizes {
		// Measure the smallest size again beside each size, since the machine's load may have changed.
		least := r.scale.sizes[0]
		sides := []trial.Side{
			r.side(fmt.Sprintf("relay with %d", n), fast, r.drained(n, small, rate)),
			r.side(fmt.Sprintf("relay with %d", least), fast, r.drained(least, small, rate)),
		}
		if n <= loopMost {
			sides = append(sides, r.side(fmt.Sprintf("loop with %d", n), loops{}, r.drained(n, small, rate)))
		}
		if n == least {
			sides = []trial.Side{sides[0], sides[2]}
		}
		got, err := r.rounds(ctx, r.roundsFor(n), fmt.Sprintf("%d messages", n), sides...)
		if err != nil {
			return err
		}
		what := trial.Number(float64(n)) + " ready messages"
		if n != least {
			r.emit(row{
				what: what, unit: "messages/s", ours: got[0][0],
				against: trial.Number(float64(least)) + " ready messages", base: got[1][0],
				goal: "growth",
			})
		}
		r.plot(chart, "relay", float64(n), got[0][0])
		if n <= loopMost {
			base := got[len(got)-1][0]
			r.emit(row{what: what, unit: "messages/s", ours: got[0][0], against: "loop with UPDATE", base: base})
			r.plot(chart, "hand-written loop", float64(n), base)
		}
	}
	return nil
}
