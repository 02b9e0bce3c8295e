package bench

import (
	"context"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/relay"
)

// Measure is a named measurement.
type Measure struct {
	// Name identifies the measure for Options.Match.
	Name string
	// About says in one sentence what is measured, and against what.
	About string
	// Target describes what the project aims for, if anything. It is not a promise.
	Target string

	run func(ctx context.Context, r *run) error
}

// Measures returns all measures, in the order in which they are taken.
func Measures() []Measure {
	return []Measure{
		{
			Name:   "enqueue",
			About:  "a business transaction with 1, 10 and 100 messages, by 1 and 8 writers, against hand-written INSERTs of the same columns and against the transaction without messages",
			Target: "one message: one statement, within 5% of the hand-written INSERT, at most 30% above the bare transaction",
			run:    enqueueCost,
		},
		{
			Name: "drain",
			About: "messages per second from a backlog to a discarding publisher, at four batch sizes and two payload sizes, " +
				"with and without retention, one relay against one hand-written loop",
			Target: "batch 1000, 200 B: at least 2 times the loop with retention 0, 1.3 times with 24 h",
			run:    drainRates,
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
			Target: "never below one relay",
			run:    relayRates,
		},
		{
			Name: "slow-publisher",
			About: "messages per second over 1,000 keys with a 1 ms publish, for one and two relays against the sequential " +
				"loop; and two relays against one with a 50 ms publish, where neither database nor CPU is the limit",
			Target: "1 ms: one relay at least 20,000/s, two at least 30,000/s; 50 ms: two at least 1.5 times one; in order",
			run:    slowPublisher,
		},
		{
			Name:   "beside-slow",
			About:  "the time from the commit to the publish while every lane has a publish of 5 s under way, against the same without",
			Target: "p99 at most 50 ms",
			run:    besideSlow,
		},
		{
			Name:   "uneven-publisher",
			About:  "the drain rate over 10,000 keys when publishes take 1 to 200 ms, or when 1% take 5 s, against even publishes",
			Target: "1% at 5 s: at least 80% of the rate without them, in order",
			run:    unevenPublisher,
		},
		{
			Name:   "growth",
			About:  "the drain rate from backlogs of 10,000 messages up to millions",
			Target: "the rate stays within 10% of that of the smallest",
			run:    growth,
		},
		{
			Name:   "idle-poll",
			About:  "the duration of an empty poll with many done messages, against empty tables and against the loop",
			Target: "at most 1.2 times the empty one",
			run:    idlePoll,
		},
		{
			Name:   "latency",
			About:  "the time from the commit to the publish at a steady rate, with wake-ups within the process and with polling, against the loop with a pause of 100 ms",
			Target: "median with wake-ups at 500/s at most 3 ms, with polling at most 25 ms",
			run:    latency,
		},
		{
			Name: "steady",
			About: "a message's latency and what it costs the server at 500 and 2,000 a second with default settings, polling and woken: CPU time in the " +
				"relay's sessions, and writing commits and log bytes beyond the producers', against the loop with a pause of 25 ms",
			run: steady,
		},
		{
			Name:   "blocked-key",
			About:  "the drain rate of all other keys while one blocked key holds back a great many messages, against the same without",
			Target: "at least 95%",
			run:    blockedKey,
		},
		{
			Name:   "old-snapshot",
			About:  "the drain rate in cycles of fill and drain while a transaction keeps an old snapshot open, against the same without, and the loop's likewise",
			Target: "at least 80% of without",
			run:    oldSnapshot,
		},
		{
			Name:  "busy",
			About: "the drain rate while 8 writers enqueue, and the writers' 99th percentile with and without a relay, against the loop",
			run:   busy,
		},
		{
			Name:   "memory",
			About:  "allocations and bytes per drained message for the whole process, including the driver, and heap growth over a long drain",
			Target: "at most 12 allocations a message; the heap does not grow",
			run:    memory,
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

// A form is a way in which the hand-written loop marks messages as published.
type form struct {
	name string
	mark func([]int64) (string, []any)
}

func (r *run) forms() []form {
	return []form{{"loop with UPDATE", r.base.Update}, {"loop with DELETE", r.base.Delete}}
}

// retention returns the settings for a retention of "0" or "24h".
func retention(name string, batch int) relay.Config {
	if name == "0" {
		return relay.Config{Batch: batch, Retention: relay.NoRetention}
	}
	return relay.Config{Batch: batch}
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
			n := r.scale.batch(batch, size)
			var sides []side
			kept := []string{"0", "24h"}
			for _, k := range kept {
				sides = append(sides, side{"retention " + k, r.drainRate(n, size, fleet{relays: 1, config: retention(k, batch)})})
			}
			forms := r.forms()
			for _, f := range forms {
				sides = append(sides, side{f.name, r.loopRate(n, size, batch, 1, f.mark)})
			}
			what := fmt.Sprintf("batch %d, %s", batch, bytesOf(size))
			got, err := r.rounds(ctx, r.opts.Rounds, what, sides...)
			if err != nil {
				return err
			}
			for i, k := range kept {
				for j, f := range forms {
					w := row{
						what: fmt.Sprintf("%s, retention %s", what, k), unit: "messages/s",
						ours: got[i][0], against: f.name, base: got[len(kept)+j][0],
					}
					if batch == 1000 && size == small {
						// drain/update/0, drain/delete/24h, …
						w.goal = fmt.Sprintf("drain/%s/%s", strings.ToLower(strings.Fields(f.name)[2]), k)
						switch w.goal {
						case "drain/update/0":
							w.fallback = Goal{Text: "≥ 2 × the loop", RatioLeast: 2}
						case "drain/update/24h":
							w.fallback = Goal{Text: "≥ 1.3 × the loop", RatioLeast: 1.3}
						}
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
	n := r.scale.batch(1000, small)
	counts := []int{1, 2, 4, 8}
	var sides []side
	for _, workers := range counts {
		cfg := relay.Config{Batch: 1000, Retention: relay.NoRetention, Workers: workers}
		sides = append(sides,
			side{fmt.Sprintf("%d workers", workers), r.drainRate(n, small, fleet{relays: 1, config: cfg})},
			side{fmt.Sprintf("%d loops", workers), r.loopRate(n, small, 1000, workers, r.base.Update)})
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
	counts := []int{1, 2, 4}
	chart := Chart{Title: "Drain by relays", X: "relays", Y: "messages/s"}
	compare := func(what, single, plural, more string, start func(count int) starter) error {
		var sides []side
		for _, count := range counts {
			sides = append(sides, side{fmt.Sprintf("%s: %d", plural, count), r.warmDrainRate(n, start(count))})
		}
		got, err := r.rounds(ctx, r.opts.Rounds, what, sides...)
		if err != nil {
			return err
		}
		for i, count := range counts {
			if count > 1 {
				r.emit(row{
					what: fmt.Sprintf("relays %d%s", count, more), unit: "messages/s", ours: got[i][0], against: "one " + single, base: got[0][0],
					goal: fmt.Sprintf("relays/%d", count), fallback: Goal{Text: "≥ one relay", RatioLeast: 1},
				})
			}
			r.plot(chart, plural+", publishing takes no time", float64(count), got[i][0])
		}
		return nil
	}
	err := compare("batch 1000", "relay", "relays", "", r.inProcess)
	if err != nil || r.target.Process == nil {
		return err
	}
	return compare("processes", "process", "processes", ", each a process", r.asProcesses)
}

func growth(ctx context.Context, r *run) error {
	const loopMost = 1_000_000 // larger sizes add nothing to the loop's curve
	cfg := relay.Config{Batch: 1000, Retention: relay.NoRetention}
	chart := Chart{Title: "Drain by size of the backlog", X: "ready messages", Y: "messages/s", Log: true}
	for _, n := range r.scale.sizes {
		// Measure the smallest size again beside each size, since the machine's load may have changed.
		least := r.scale.sizes[0]
		sides := []side{
			{fmt.Sprintf("relay with %d", n), r.drainRate(n, small, fleet{relays: 1, config: cfg})},
			{fmt.Sprintf("relay with %d", least), r.drainRate(least, small, fleet{relays: 1, config: cfg})},
		}
		if n <= loopMost {
			sides = append(sides, side{fmt.Sprintf("loop with %d", n), r.loopRate(n, small, 1000, 1, r.base.Update)})
		}
		if n == least {
			sides = []side{sides[0], sides[2]}
		}
		got, err := r.rounds(ctx, r.roundsFor(n), fmt.Sprintf("%d messages", n), sides...)
		if err != nil {
			return err
		}
		what := number(float64(n)) + " ready messages"
		if n != least {
			r.emit(row{
				what: what, unit: "messages/s", ours: got[0][0],
				against: number(float64(least)) + " ready messages", base: got[1][0],
				goal: "growth", fallback: Goal{Text: "≥ 0.9 × the smallest", RatioLeast: 0.9},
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
