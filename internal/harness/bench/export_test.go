package bench

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

// Exported for tests.
var (
	Met          = met
	RatiosOf     = ratios
	FigureOf     = figure
	ProcessorsOf = processors
	ProcessTime  = processTime
)

// Sliced times the named ways and returns microseconds per transaction, by way and
// round.
func Sliced(ctx context.Context, round time.Duration, rounds, writers int, do func(name string), names ...string) ([][]float64, error) {
	r := &run{opts: Options{Rounds: rounds, Seed: 1}, scale: Scale{round: round, slice: 5}}
	var ways []way
	for _, name := range names {
		ways = append(ways, way{name, 1, func(_ context.Context, messages ...outbox.Message) error {
			if len(messages) != 1 {
				panic("a transaction without its message")
			}
			do(name)
			return nil
		}})
	}
	return r.sliced(ctx, "test", writers, 1, ways...)
}

// Disorder gives the slow publisher one key's messages with these seqs, and returns its verdict.
func Disorder(seqs ...int64) error {
	s := newSlow(1, constant(0))
	for _, seq := range seqs {
		s.Publish(context.Background(), []relay.Message{
			{Message: outbox.Message{Key: "k"}, Seq: seq}, {Message: outbox.Message{Key: "other"}, Seq: 1},
		})
	}
	return s.disorder()
}

// CostOf measures do as a drain of n messages. ok is false if the system reports no
// usage.
func CostOf(n int, do func()) (figures []float64, ok bool) {
	if _, ok := used(); !ok {
		return nil, false
	}
	figures, err := cost(n, func() (time.Duration, error) { do(); return 0, nil })
	return figures, err == nil
}

// Spent compares two samples of /proc. It returns the CPU time of the machine, this
// process and the rest, the utilization in percent, and the number and duration of
// flushes.
func Spent(stat, disksBefore, statAfter, disksAfter string, own time.Duration) (machine, self, rest time.Duration, share float64, count int64, took time.Duration) {
	before, after := usage{disks: disks(disksBefore)}, usage{disks: disks(disksAfter), own: own}
	before.busy, before.all, _ = processors(stat)
	after.busy, after.all, _ = processors(statAfter)
	s := spentBetween(before, after)
	return s.machine, s.own, s.rest, s.share, s.flushes.count, s.flushes.took
}
