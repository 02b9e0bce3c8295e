package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// partitions is the number of subjects. It equals the number of handlers that package consumer runs at a time.
const partitions = 16

// A stream is a trial's own NATS stream or Kafka topic.
type stream interface {
	// address gives a message its subject or topic.
	address(m outbox.Message) outbox.Message
	// Publish is that of our publisher.
	Publish(ctx context.Context, messages []relay.Message) []error
	// source returns a source for our consumer.
	source() (receive.Source, error)
	// follow calls f for the messages after the checkpoint, in each partition's order and without acknowledgements.
	follow(ctx context.Context, from checkpoint, f func(delivery) error) error
	remove(ctx context.Context) error
}

// A checkpoint holds the seq of the last handled message of each partition. A NATS stream has only partition 0.
type checkpoint [topicPartitions]int64

// A delivery is a message of either broker.
type delivery struct {
	id, key   string
	payload   []byte
	partition int32
	seq       int64 // counts the partition's messages from 1
}

// A natsStream gives all messages of a key the same subject.
type natsStream struct {
	*nats.Publisher
	url, name string
	js        jetstream.JetStream
}

func createNATSStream(ctx context.Context, url string) (_ *natsStream, err error) {
	conn, err := natsgo.Connect(url)
	if err != nil {
		return nil, fmt.Errorf("connect to NATS: %w", err)
	}
	defer func() {
		if err != nil {
			conn.Close()
		}
	}()
	s := &natsStream{url: url, name: fmt.Sprintf("outbox_peers_%08x", rand.Uint32())}
	if s.js, err = jetstream.New(conn); err != nil {
		return nil, err
	}
	if s.Publisher, err = nats.New(conn, nats.Config{}); err != nil {
		return nil, err
	}
	// A short duplicate window keeps a million ids out of the server's memory.
	_, err = s.js.CreateStream(ctx, jetstream.StreamConfig{Name: s.name, Subjects: []string{s.name + ".*"}, Duplicates: time.Second})
	return s, err
}

func (s *natsStream) remove(ctx context.Context) error {
	defer s.js.Conn().Close()
	return errors.Join(s.js.DeleteStream(ctx, s.name), s.Close())
}

func (s *natsStream) source() (receive.Source, error) {
	return nats.NewSource(s.url, nats.SourceConfig{Stream: s.name})
}

func (s *natsStream) follow(ctx context.Context, from checkpoint, f func(delivery) error) error {
	c, err := s.js.OrderedConsumer(ctx, s.name, jetstream.OrderedConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: uint64(from[0]) + 1, //nolint:gosec // it is not negative
	})
	if err != nil {
		return err
	}
	return eachMessage(ctx, c, func(m jetstream.Msg) error {
		meta, err := m.Metadata()
		if err != nil {
			return err
		}
		seq := int64(meta.Sequence.Stream) //nolint:gosec // no stream is that long
		return f(delivery{id: m.Headers().Get(idHeader), key: m.Headers().Get(keyHeader), payload: m.Data(), seq: seq})
	})
}

// subjects returns one filter for the whole stream if n is 1, and otherwise one for each partition.
func (s *natsStream) subjects(n int) (all []string) {
	if n == 1 {
		return []string{s.name + ".*"}
	}
	for i := range n {
		all = append(all, s.name+"."+strconv.Itoa(i))
	}
	return all
}

// address gives a message the subject of its key.
func (s *natsStream) address(m outbox.Message) outbox.Message {
	k, _ := trial.Numbers(m.Payload)
	m.Topic = s.name + "." + strconv.Itoa(k%partitions)
	return m
}

// publish sends messages as a relay would.
func (t *consumerTrial) publish(ctx context.Context, all ...outbox.Message) error {
	messages := make([]relay.Message, len(all))
	for i, m := range all {
		_, n := trial.Numbers(m.Payload)
		messages[i] = relay.Message{Message: t.stream.address(m), Seq: int64(n + 1), Attempt: 1, CreatedAt: time.Now()}
	}
	ctx, cancel := context.WithTimeout(ctx, trial.Patience)
	defer cancel()
	for _, err := range t.stream.Publish(ctx, messages) {
		if err != nil {
			return err
		}
	}
	return nil
}
