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
	"github.com/outbox-suite/outbox/relay"
)

// partitions is the number of subjects. It equals the number of handlers that package consumer runs at a time.
const partitions = 16

// stream is a trial's own NATS stream. All messages of a key have the same subject.
type stream struct {
	url, name string
	js        jetstream.JetStream
	publisher *nats.Publisher
}

func createStream(ctx context.Context, url string) (_ *stream, err error) {
	conn, err := natsgo.Connect(url)
	if err != nil {
		return nil, fmt.Errorf("connect to NATS: %w", err)
	}
	defer func() {
		if err != nil {
			conn.Close()
		}
	}()
	s := &stream{url: url, name: fmt.Sprintf("outbox_peers_%08x", rand.Uint32())}
	if s.js, err = jetstream.New(conn); err != nil {
		return nil, err
	}
	if s.publisher, err = nats.New(conn, nats.Config{}); err != nil {
		return nil, err
	}
	// A short duplicate window keeps a million ids out of the server's memory.
	_, err = s.js.CreateStream(ctx, jetstream.StreamConfig{Name: s.name, Subjects: []string{s.name + ".*"}, Duplicates: time.Second})
	return s, err
}

func (s *stream) remove(ctx context.Context) error {
	defer s.js.Conn().Close()
	return errors.Join(s.js.DeleteStream(ctx, s.name), s.publisher.Close())
}

// subjects returns one filter for the whole stream if n is 1, and otherwise one for each partition.
func (s *stream) subjects(n int) (all []string) {
	if n == 1 {
		return []string{s.name + ".*"}
	}
	for i := range n {
		all = append(all, s.name+"."+strconv.Itoa(i))
	}
	return all
}

// address gives a message the subject of its key.
func (s *stream) address(m outbox.Message) outbox.Message {
	k, _ := trial.Numbers(m.Payload)
	m.Topic = s.name + "." + strconv.Itoa(k%partitions)
	return m
}

// publish sends messages as a relay would.
func (s *stream) publish(ctx context.Context, all ...outbox.Message) error {
	messages := make([]relay.Message, len(all))
	for i, m := range all {
		_, n := trial.Numbers(m.Payload)
		messages[i] = relay.Message{Message: s.address(m), Seq: int64(n + 1), Attempt: 1, CreatedAt: time.Now()}
	}
	ctx, cancel := context.WithTimeout(ctx, trial.Patience)
	defer cancel()
	for _, err := range s.publisher.Publish(ctx, messages) {
		if err != nil {
			return err
		}
	}
	return nil
}
