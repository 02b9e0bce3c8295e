package waves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/outbox-suite/outbox/relay"
)

// Requests describes a broker that takes messages in requests of limited size.
type Requests struct {
	// Messages and Bytes limit a request. A message above Bytes is sent alone.
	Messages, Bytes int
	// Parallel limits the requests that a call has under way.
	Parallel int
	// Atomic says that a request keeps its messages in order, and succeeds or fails as a whole.
	// It may then hold several messages of a key.
	Atomic bool
	// Describe returns a message's group and size. Only messages of one group share a request.
	Describe func(i int) (group string, bytes int)
	// Send sends a request, and settles each message that the broker has answered for. The others get its error.
	// A permanent error may be due to any one of several messages, so these are sent again in smaller requests.
	Send func(ctx context.Context, request []int) error
}

// RunRequests is like [Call.Run]. Each wave is a set of concurrent requests, and only one of them has a given key.
func (c *Call) RunRequests(ctx context.Context, r Requests) []error {
	limits := slices.Repeat([]int{r.Messages}, len(c.Messages)) // the most messages in a request with this one
	return c.Run(ctx, func(open []int) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		go func() {
			select {
			case <-c.closed:
				cancel(ErrClosed)
			case <-ctx.Done():
			}
		}()
		var senders sync.WaitGroup
		places := make(chan struct{}, r.Parallel)
		for _, request := range c.pack(open, &r, limits) {
			places <- struct{}{}
			if ctx.Err() != nil {
				break
			}
			senders.Go(func() {
				c.send(ctx, &r, request, limits)
				<-places
			})
		}
		senders.Wait()
		return nil
	})
}

// pack puts as many of the open messages into requests as their keys allow.
func (c *Call) pack(open []int, r *Requests, limits []int) (requests [][]int) {
	type room struct{ request, messages, bytes int }
	filling := make(map[string]*room) // by group
	last := make(map[string]*room)    // by key: where its previous message went, or nil if that waits
	for _, i := range open {
		m := &c.Messages[i]
		group, bytes := r.Describe(i)
		into := filling[group]
		fits := into != nil && len(requests[into.request]) < min(into.messages, limits[i]) && bytes <= into.bytes
		previous, follows := last[m.Key]
		keepsOrder := r.Atomic && fits && previous == into
		if follows && m.HasKey() && !keepsOrder {
			last[m.Key] = nil
			continue
		}
		if !fits {
			into = &room{len(requests), limits[i], r.Bytes}
			filling[group] = into
			requests = append(requests, nil)
		}
		requests[into.request] = append(requests[into.request], i)
		into.messages = min(into.messages, limits[i])
		into.bytes -= bytes
		if m.HasKey() {
			last[m.Key] = into
		}
	}
	return requests
}

// send sends a request. It settles each message, or halves its limit.
func (c *Call) send(ctx context.Context, r *Requests, request, limits []int) {
	err := r.Send(ctx, request)
	if err != nil && errors.Is(context.Cause(ctx), ErrClosed) {
		err = Closed(c.name)
	}
	for _, i := range request {
		switch {
		case c.done[i]:
		case relay.IsPermanent(err) && len(request) > 1:
			limits[i] = (len(request) + 1) / 2
		default:
			c.Settle(i, cmp.Or(err, fmt.Errorf("%s: topic %q: the broker's answer does not name the message", c.name, c.Messages[i].Topic)))
		}
	}
}
