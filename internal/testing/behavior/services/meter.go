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
	wire              *wire
	statements, texts []int64 // the wire's counts at each tick
	full              chan struct{}
}

func (a *app) meter() *meter { return &meter{wire: &a.wire, full: make(chan struct{})} }

// tick is called once for each message, always at the same point.
func (m *meter) tick() {
	m.statements = append(m.statements, m.wire.statements.Load())
	m.texts = append(m.texts, m.wire.texts.Load())
	if len(m.statements) == series {
		close(m.full)
	}
}

// run runs a relay or a consumer for one series.
func (m *meter) run(ctx context.Context, run func(context.Context) error) {
	stop := start(ctx, run)
	<-m.full
	stop()
}

func (m *meter) report() {
	report("statements per message", smallestStep(m.statements))
	report("new statement texts per message", smallestStep(m.texts))
}

// smallestStep returns the least that a count has grown between two ticks. That leaves out the start, heartbeats and pings.
func smallestStep(counts []int64) int64 {
	var steps []int64
	for i := 1; i < len(counts); i++ {
		steps = append(steps, counts[i]-counts[i-1])
	}
	return slices.Min(steps)
}
