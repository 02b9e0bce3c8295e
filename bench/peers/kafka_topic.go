package main

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// topicPartitions is the number of partitions in the example of docs/publishers/kafka.md.
const topicPartitions = 12

// A topic is a trial's own Kafka topic, with a consumer.
type topic struct {
	name   string
	client *kgo.Client
	used   chan struct{} // closed once the consumer has seen a record
	once   sync.Once
}

func createTopic(ctx context.Context, address, name string) (*topic, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		return nil, err
	}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, topicPartitions, 1, nil, name); err != nil {
		client.Close()
		return nil, fmt.Errorf("create a topic: %w", err)
	}
	client.AddConsumeTopics(name)
	return &topic{name: name, client: client, used: make(chan struct{})}, nil
}

// read passes the topic's next records to b, until stop is called.
func (t *topic) read(ctx context.Context, b *trial.Broker) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var reader sync.WaitGroup
	reader.Go(func() {
		for ctx.Err() == nil {
			fetches := t.client.PollFetches(ctx)
			fetches.EachRecord(func(r *kgo.Record) {
				t.once.Do(func() { close(t.used) })
				b.Publish(r.Value)
			})
			b.Mark(fetches.NumRecords())
		}
	})
	return func() { cancel(); reader.Wait() }
}

func (t *topic) remove(ctx context.Context) error {
	defer t.client.Close()
	_, err := kadm.NewClient(t.client).DeleteTopic(ctx, t.name)
	return err
}
