package sinktest

import (
	"context"
	"slices"
	"sync"

	"github.com/outbox-suite/outbox/receive"
)

// A Memory is a [receive.Memory] with fixed answers. It has every delivery, and records each call of Lost.
type Memory struct {
	// Known is the result of Past, Running that of Instances, and Refusal that of Lost.
	Known   receive.Past
	Running int
	Refusal error
	// BeforePast runs at the start of Past. Optional.
	BeforePast func()

	mu     sync.Mutex
	losses []receive.Loss
}

// Past implements [receive.Memory].
func (m *Memory) Past() receive.Past {
	if m.BeforePast != nil {
		m.BeforePast()
	}
	return m.Known
}

// Has implements [receive.Memory].
func (*Memory) Has(context.Context, *receive.Delivery) (bool, error) { return true, nil }

// HasEach implements [receive.Memory].
func (m *Memory) HasEach(ctx context.Context, all []receive.Delivery) ([]bool, error) {
	return AskEach(ctx, m, all)
}

// Instances implements [receive.Memory].
func (m *Memory) Instances(context.Context) (int, error) { return m.Running, nil }

// Lost implements [receive.Memory].
func (m *Memory) Lost(_ context.Context, loss receive.Loss) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.losses = append(m.losses, loss)
	return m.Refusal
}

// Losses returns the arguments of Lost.
func (m *Memory) Losses() []receive.Loss {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.losses)
}

// Remembering returns a source that gives its sink a memory.
func Remembering(source receive.Source, memory receive.Memory) receive.Source {
	return remembering{source, memory}
}

type remembering struct {
	receive.Source
	memory receive.Memory
}

func (r remembering) Receive(ctx context.Context, sink receive.Sink) error {
	return r.Source.Receive(ctx, struct {
		receive.Sink
		receive.Memory
	}{sink, r.memory})
}

// AskEach implements HasEach for a fake, with its method Has.
func AskEach(ctx context.Context, m receive.Memory, all []receive.Delivery) (has []bool, err error) {
	has = make([]bool, len(all))
	for i := range all {
		if has[i], err = m.Has(ctx, &all[i]); err != nil {
			return nil, err
		}
	}
	return has, nil
}
