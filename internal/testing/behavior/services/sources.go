package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/outbox-suite/outbox/receive"
)

// delivery returns a plain message, whose topic is its type.
func delivery(messageType string, e Entry) receive.Delivery {
	return receive.Delivery{ID: fmt.Sprint(e), Topic: messageType, Key: e.Account, Body: must(json.Marshal(e))}
}

// A queue is a source that delivers each of its messages twice.
type queue struct {
	deliveries []receive.Delivery
	stored     chan struct{}
}

func (q *queue) add(messageType string, e Entry) {
	q.deliveries = append(q.deliveries, delivery(messageType, e))
}

func (*queue) String() string { return "queue" }

func (q *queue) Receive(ctx context.Context, sink receive.Sink) error {
	sink.Waiting(-1)
	for range 2 {
		if err := sink.Store(ctx, q.deliveries); err != nil {
			return err
		}
	}
	close(q.stored)
	<-ctx.Done()
	return ctx.Err()
}

// A feed is a source that delivers each batch that is sent to it.
type feed chan []receive.Delivery

func (feed) String() string { return "feed" }

func (f feed) Receive(ctx context.Context, sink receive.Sink) error {
	sink.Waiting(-1)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case batch := <-f:
			if err := sink.Store(ctx, batch); err != nil {
				return err
			}
		}
	}
}
