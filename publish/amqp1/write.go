package amqp1

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

const (
	// creditTimeout is how long a write may take before its address counts as full. The client does not show whether
	// a write waits for credit or for the network, so it gets this time again for each slowBytes of its payload.
	creditTimeout = time.Second
	slowBytes     = 64 << 10
)

// pending is a write in progress.
type pending struct {
	due     time.Time
	starved atomic.Bool // it is overdue, although the server has answered a ping
}

// written is the result of a write.
type written struct {
	receipt amqp.SendReceipt
	err     error
}

// write writes the messages in order, and sends each result to results, which has room for all.
// Once ctx has ended it begins no further message, but it may be blocked in one until l ends.
func (l *link) write(ctx context.Context, b batch, results chan<- written) {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return
	}
	// If its context ended, the client would leave half a message on the link, or close the connection.
	endless := context.WithoutCancel(ctx)
	permit := passthrough.PermitOf(ctx)
	for n, m := range b.encoded {
		if ctx.Err() != nil {
			return
		}
		allowed := permit.Use(b.deadlines[n])
		if !allowed {
			results <- written{err: passthrough.ErrRecalled}
			continue
		}
		l.writing.Store(&pending{due: time.Now().Add(creditTimeout * time.Duration(1+len(m.GetData())/slowBytes))})
		receipt, err := l.sender.SendWithReceipt(endless, m, nil)
		l.writing.Store(nil)
		results <- written{receipt, err}
	}
}

// await returns the result of the call's next write. It fails with errNoCredit if the server answers a
// ping and yet takes nothing. Later calls then fail at once, until the blocked write ends.
func (l *link) await(ctx context.Context, results <-chan written) (written, error) {
	var overdue *pending
	var pong <-chan struct{}
	for {
		switch current := l.writing.Load(); {
		case len(results) > 0:
			return <-results, nil
		case current == nil:
		case current.starved.Load():
			return written{}, errNoCredit
		case pong == nil && time.Now().After(current.due):
			overdue, pong = current, l.conn.ping() //nolint:contextcheck // the ping outlives the call
		}
		select {
		case w := <-results:
			return w, nil
		case <-ctx.Done():
			return written{}, context.Cause(ctx)
		case <-time.After(creditTimeout / 4):
		case <-pong:
			overdue.starved.Store(true)
			pong = nil
		}
	}
}

// outcome waits for the broker's answer. It returns nil only for the outcome accepted.
func (w *written) outcome(ctx context.Context) error {
	if w.err != nil {
		return w.err
	}
	state, err := w.receipt.Wait(ctx)
	switch {
	case err == nil:
		return refusal(state)
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}
