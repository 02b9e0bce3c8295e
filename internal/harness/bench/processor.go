package bench

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// usage is the CPU time and disk flushes that the machine and this process have used so far.
type usage struct {
	busy, all time.Duration // busy and total time of the machine's processors
	own       time.Duration // CPU time of this process
	disks     map[string]flushes
}

// flushes holds a disk's flush statistics.
type flushes struct {
	count int64
	took  time.Duration
}

// used returns the current usage. ok is false if the system does not report it.
func used() (u usage, ok bool) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return u, false
	}
	u.busy, u.all, ok = processors(string(text))
	if !ok {
		return u, false
	}
	u.own, ok = processTime()
	if !ok {
		return u, false
	}
	if text, err := os.ReadFile("/proc/diskstats"); err == nil {
		u.disks = disks(string(text))
	}
	return u, true
}

// processors parses the first line of /proc/stat. Steal time does not count as busy,
// and user time already includes guest time.
func processors(stat string) (busy, all time.Duration, ok bool) {
	line, _, _ := strings.Cut(stat, "\n")
	fields := strings.Fields(line)
	if len(fields) < 8 || fields[0] != "cpu" {
		return 0, 0, false
	}
	const tick = 10 * time.Millisecond // USER_HZ on every Linux port of Go
	for i, name := range []string{"user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal"} {
		if i+1 == len(fields) {
			break
		}
		n, err := strconv.ParseInt(fields[i+1], 10, 64)
		if err != nil {
			return 0, 0, false
		}
		all += time.Duration(n) * tick
		if name != "idle" && name != "iowait" && name != "steal" {
			busy += time.Duration(n) * tick
		}
	}
	return busy, all, true
}

// disks parses the flushes in /proc/diskstats. Linux 5.5 and later report them for
// whole disks.
func disks(diskstats string) map[string]flushes {
	all := make(map[string]flushes)
	for line := range strings.Lines(diskstats) {
		const name, count, took = 2, 18, 19
		fields := strings.Fields(line)
		if len(fields) <= took {
			continue
		}
		n, err := strconv.ParseInt(fields[count], 10, 64)
		ms, errMS := strconv.ParseInt(fields[took], 10, 64)
		if cmp.Or(err, errMS) == nil {
			all[fields[name]] = flushes{n, time.Duration(ms) * time.Millisecond}
		}
	}
	return all
}

// spent is the usage between two samples.
type spent struct {
	machine, own, rest time.Duration
	share              float64 // CPU utilization in percent
	flushes            flushes // the flushes of the busiest disk
}

func spentBetween(before, after usage) (s spent) {
	s.own = after.own - before.own
	// The machine's CPU time has a resolution of 10 ms and includes this process's time.
	s.machine = max(after.busy-before.busy, s.own)
	s.rest = s.machine - s.own
	if all := after.all - before.all; all > 0 {
		s.share = min(100, 100*s.machine.Seconds()/all.Seconds())
	}
	for name, f := range after.disks {
		// Do not sum: a stacked device repeats the flushes of its disks.
		if n := f.count - before.disks[name].count; n > s.flushes.count {
			s.flushes = flushes{n, f.took - before.disks[name].took}
		}
	}
	return s
}

// cost is a gauge of the resources that a drain uses, per 1,000 messages.
func cost(n int, do func() (time.Duration, error)) ([]float64, error) {
	before, _ := used()
	_, err := do()
	after, _ := used()
	s := spentBetween(before, after)
	each := func(d time.Duration) float64 { return d.Seconds() * 1e3 * 1000 / float64(n) }
	return []float64{
		each(s.machine), each(s.own), each(s.rest), s.share,
		float64(s.flushes.count) * 1000 / float64(n), each(s.flushes.took),
	}, err
}

// processorTime compares the CPU time of drains, if the system reports it.
func processorTime(ctx context.Context, r *run) error {
	if _, ok := used(); !ok {
		r.note("cpu: this system does not report CPU usage")
		return nil
	}
	if err := r.noteOtherLoad(ctx); err != nil {
		return err
	}
	got, err := r.rounds(ctx, r.opts.Rounds, "batch 1000, 200 B", r.four(1000, r.drained(r.scale.batch(1000, small), small, cost))...)
	if err != nil {
		return err
	}
	const millis = "ms for 1,000 messages"
	figures := []struct{ what, unit string }{
		{"processor time of the machine", millis},
		{"of this process", millis},
		{"of the rest: the server and the kernel", millis},
		{"processors that were busy", "%"},
		{"flushes of the disk", "for 1,000 messages"},
		{"time in flushes", millis},
	}
	const rest, count, took = 2, 4, 5
	hasFlushes := false // some disks need no flushes and report none
	for _, s := range got {
		hasFlushes = hasFlushes || slices.ContainsFunc(s[count], func(n float64) bool { return n > 0 })
	}
	for i, k := range retentions {
		for j, what := range figures {
			if j == rest && r.base.Within || (j == count || j == took) && !hasFlushes {
				continue
			}
			for l, f := range forms {
				if j >= count && l > 0 {
					break // both loops commit equally often
				}
				r.emit(row{
					what: fmt.Sprintf("batch 1000, retention %s: %s", k, what.what), unit: what.unit, less: what.unit != "%",
					ours: got[i][j], against: f, base: got[len(retentions)+l][j],
				})
			}
		}
	}
	return nil
}

// noteOtherLoad adds a note if the machine has other load, which would be counted as the benchmark's.
func (r *run) noteOtherLoad(ctx context.Context) error {
	const most = 5 // percent
	before, _ := used()
	backoff.Sleep(ctx, r.scale.polls)
	after, _ := used()
	if s := spentBetween(before, after); s.share > most {
		r.note(fmt.Sprintf("cpu: before the drains began, the machine was busy with other things: %s%% of its processors", trial.Number(s.share)))
	}
	return context.Cause(ctx)
}

// busyRate is a gauge of messages per second and of CPU utilization in percent.
func busyRate(n int, do func() (time.Duration, error)) ([]float64, error) {
	before, _ := used()
	took, err := do()
	after, _ := used()
	return []float64{trial.PerSecond(n, took), spentBetween(before, after).share}, err
}
