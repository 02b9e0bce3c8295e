package main

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/relay"
)

// series is the number of messages that a meter measures. It exceeds the statements that a starting relay sends besides.
const series = 25

// oneByOne makes a relay read, publish and settle each message in turn, with no timer in between.
var oneByOne = relay.Config{
	Workers: 1, Batch: 1,
	PollMin: never, PollMax: never, Turn: never, Lease: never, PublishTimeout: never, Grace: never,
}

// A meter counts the statements of messages that follow one another.
type meter struct {
	wire   *wire
	counts []int64
	full   chan struct{}
}

func (a *app) meter() *meter { return &meter{wire: &a.wire, full: make(chan struct{})} }

// tick is called once for each message, always at the same point.
func (m *meter) tick() {
	m.counts = append(m.counts, m.wire.statements.Load())
	if len(m.counts) == series {
		close(m.full)
	}
}

// run runs a relay or a consumer for one series.
func (m *meter) run(ctx context.Context, run func(context.Context) error) {
	stop := start(ctx, run)
	<-m.full
	stop()
}

// report reports the fewest statements between two ticks. That leaves out the start, heartbeats and pings.
func (m *meter) report() {
	var costs []int64
	for i := 1; i < len(m.counts); i++ {
		costs = append(costs, m.counts[i]-m.counts[i-1])
	}
	report("statements per message", slices.Min(costs))
}
