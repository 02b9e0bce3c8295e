package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/receive"
)

// A kafkaStream is a topic for consumers.
type kafkaStream struct {
	*kafka.Publisher
	topic *topic
}

// createStream returns a new topic, once the broker serves it.
func (s *site) createStream(ctx context.Context) (stream, error) {
	t, err := createTopic(ctx, s.address, fmt.Sprintf("outbox_peers_%08x", rand.Uint32()))
	if err != nil {
		return nil, err
	}
	k := &kafkaStream{topic: t}
	if err = s.broker.until(ctx, t.checkServed); err == nil {
		k.Publisher, err = kafka.Connect(s.address, kafka.Config{Clients: 1}) // further clients would connect during a measure
	}
	if err != nil {
		return nil, errors.Join(err, t.remove(context.WithoutCancel(ctx)))
	}
	return k, nil
}

func (s *kafkaStream) remove(ctx context.Context) error {
	return errors.Join(s.Close(), s.topic.remove(ctx))
}

func (s *kafkaStream) address(m outbox.Message) outbox.Message {
	m.Topic = s.topic.name
	return m
}

// source gives each trial its own group. Otherwise a consumer would find the traces of another.
func (s *kafkaStream) source() (receive.Source, error) {
	return kafka.NewSource(s.topic.address, kafka.SourceConfig{Topics: []string{s.topic.name}, Group: s.topic.name})
}

// follow reads all partitions, without a group.
func (s *kafkaStream) follow(ctx context.Context, from checkpoint, f func(delivery) error) error {
	offsets := make(map[int32]kgo.Offset)
	for partition := range int32(len(from)) {
		offsets[partition] = kgo.NewOffset().At(from[partition])
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.topic.address), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic.name: offsets}))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			d := delivery{key: string(r.Key), payload: r.Value, partition: r.Partition, seq: r.Offset + 1}
			for _, h := range r.Headers {
				if h.Key == "ce_id" {
					d.id = string(h.Value)
				}
			}
			if err := f(d); err != nil {
				return err
			}
		}
	}
}
