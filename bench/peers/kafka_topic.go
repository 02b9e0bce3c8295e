package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// topicPartitions is the number of partitions in the example of docs/deliver/brokers/kafka.md.
const topicPartitions = 12

// A topic is a trial's own Kafka topic, with a consumer.
type topic struct {
	name    string
	address string // the broker's
	client  *kgo.Client
	used    chan struct{} // closed once the consumer has seen a record
	once    sync.Once
}

func createTopic(ctx context.Context, address, name string) (*topic, error) {
	// The consumer retries soon, or its own delay after an outage would count against the pipeline.
	const retry = 100 * time.Millisecond
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MetadataMinAge(retry), kgo.RetryBackoffFn(func(int) time.Duration { return retry }))
	if err != nil {
		return nil, err
	}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, topicPartitions, 1, nil, name); err != nil {
		client.Close()
		return nil, fmt.Errorf("create a topic: %w", err)
	}
	return &topic{name: name, address: address, client: client, used: make(chan struct{})}, nil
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

// checkServed fails unless every partition has a leader that answers. It uses a new client, which has no cache and no backoff.
func (t *topic) checkServed(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(t.address), kgo.RequestRetries(0))
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, t.name)
	if err != nil {
		return err
	}
	if n := len(ends[t.name]); n < topicPartitions {
		return fmt.Errorf("the broker knows %d of %d partitions", n, topicPartitions)
	}
	return ends.Error()
}

// useBrokerTime makes the broker stamp each record with the time at which it stores it.
func (t *topic) useBrokerTime(ctx context.Context) error {
	change := []kadm.AlterConfig{{Name: "message.timestamp.type", Value: kadm.StringPtr("LogAppendTime")}}
	answers, err := kadm.NewClient(t.client).AlterTopicConfigs(ctx, change, t.name)
	if err != nil {
		return err
	}
	answer, err := answers.On(t.name, nil)
	return errors.Join(err, answer.Err)
}

// firstRecordAfter returns the topic's earliest timestamp from the given time on.
func (t *topic) firstRecordAfter(ctx context.Context, from time.Time) (time.Time, error) {
	offsets, err := kadm.NewClient(t.client).ListOffsetsAfterMilli(ctx, from.UnixMilli(), t.name)
	if err := errors.Join(err, offsets.Error()); err != nil {
		return time.Time{}, err
	}
	var stamps []int64
	for _, o := range offsets[t.name] {
		if o.Timestamp > 0 { // otherwise the partition has no such record
			stamps = append(stamps, o.Timestamp)
		}
	}
	if len(stamps) == 0 {
		return time.Time{}, errors.New("the topic has no new record")
	}
	return time.UnixMilli(slices.Min(stamps)), nil
}

func (t *topic) remove(ctx context.Context) error {
	defer t.client.Close()
	_, err := kadm.NewClient(t.client).DeleteTopic(ctx, t.name)
	return err
}
