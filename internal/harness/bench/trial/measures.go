package trial

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
)

// Drain times a backlog of n messages, from the start of the relays to their last commit.
func (t *Trial) Drain(ctx context.Context, b *Broker, n int) (took time.Duration, err error) {
	began := time.Now()
	err = t.Run(ctx, b, func(ctx context.Context) error {
		defer func() { took = time.Since(began) }()
		return b.Await(ctx, n)
	})
	return took, err
}

// Paced holds the figures of traffic at a steady rate.
type Paced struct {
	Median, P99 float64 // milliseconds from commit to publish
	Rate        float64 // the messages per second that the senders reached
	Lost        int     // messages that were never published
}

// Latency sends rate messages a second for the time d, and times each from its commit to its publish.
// If only some messages are lost, it returns the figures together with [ErrStalled].
func (t *Trial) Latency(ctx context.Context, rate int, d time.Duration) (got Paced, err error) {
	p := &Pace{Rate: rate}
	counted := p.Count(d)
	lead := counted / 4 // these messages only wake the relay
	b := t.follow(p, lead+counted)
	err = t.Run(ctx, b, func(ctx context.Context) (err error) {
		_, got.Rate, err = p.Run(ctx, lead+counted)
		if err != nil {
			return err
		}
		return b.Await(ctx, p.Next)
	})
	if err != nil && (!errors.Is(err, ErrStalled) || b.Done() <= lead) {
		return Paced{}, err
	}
	got.Median, got.P99 = b.Latency(lead)
	got.Lost = p.Next - b.Done()
	return got, err
}

// follow makes p commit through the producer, and returns a broker that times its first n messages.
func (t *Trial) follow(p *Pace, n int) *Broker {
	b := NewBroker(n)
	p.Source, p.Senders = t.Source, t.Senders
	p.Send = func(ctx context.Context, n int, m outbox.Message) error {
		err := t.Producer.Send(ctx, m)
		b.Sent(n)
		if t.Wake != nil {
			t.Wake(m.Key)
		}
		return err
	}
	return b
}

// BusyWriters is the number of writers in [Trial.Writers].
const BusyWriters = 8

// Writers commits single messages at full speed while f runs, such as a drain. It returns the
// milliseconds that each transaction took. The messages' numbers start at first.
func (t *Trial) Writers(ctx context.Context, first int, f func(ctx context.Context) error) ([]float64, error) {
	write := func(ctx context.Context, writer int, more func(sent int) bool) (ms []float64, err error) {
		for i := 0; err == nil && more(i); i++ {
			m, began := t.Source.Message(first+i*BusyWriters+writer), time.Now()
			err = t.Producer.Send(ctx, m)
			ms = append(ms, time.Since(began).Seconds()*1e3)
		}
		return ms, err
	}
	// Warm up first, or connecting and preparing statements would dominate the p99 of a short drain.
	if err := Together(ctx, BusyWriters, func(ctx context.Context, writer int) error {
		_, err := write(ctx, writer, func(sent int) bool { return sent < 10 })
		return err
	}); err != nil {
		return nil, err
	}
	times := make([][]float64, BusyWriters)
	err := beside(ctx, f, BusyWriters, func(ctx context.Context, writer int, stop <-chan struct{}) (err error) {
		// Commit at least once, however soon f returns.
		times[writer], err = write(ctx, writer, func(sent int) bool { return sent == 0 || !closed(stop) })
		return err
	})
	return slices.Concat(times...), err
}
