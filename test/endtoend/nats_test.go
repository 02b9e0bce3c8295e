package endtoend

import (
	"context"
	"errors"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func launchNATS(t *testing.T) (server, string) {
	t.Helper()
	s := natstest.New(t, natstest.Config{})
	return s, s.URL()
}

func connectNATS(address string) (*natsgo.Conn, jetstream.JetStream, error) {
	conn, err := natsgo.Connect(address, natsgo.MaxReconnects(-1), natsgo.ReconnectWait(50*time.Millisecond))
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		conn.Close()
	}
	return conn, js, err
}

func prepareNATS(ctx context.Context, address, topic string) error {
	conn, js, err := connectNATS(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: topic, Subjects: []string{topic}, Storage: jetstream.FileStorage})
	return err
}

func publishNATS(address string) (relay.Publisher, error) {
	return nats.Connect(address, nats.Config{})
}

type subscriptionNATS struct {
	conn     *natsgo.Conn
	consumer jetstream.Consumer
}

func subscribeNATS(ctx context.Context, address, topic string) (subscription, error) {
	conn, js, err := connectNATS(address)
	if err != nil {
		return nil, err
	}
	// Allow one message in flight, so a redelivery cannot fall behind others of its key.
	c, err := js.CreateOrUpdateConsumer(ctx, topic, jetstream.ConsumerConfig{
		Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 1, AckWait: time.Second,
	})
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &subscriptionNATS{conn, c}, nil
}

func (s *subscriptionNATS) next(ctx context.Context) (received, error) {
	for {
		m, err := s.consumer.Next(jetstream.FetchMaxWait(500 * time.Millisecond))
		switch {
		case ctx.Err() != nil:
			return received{}, ctx.Err()
		case errors.Is(err, natsgo.ErrTimeout), errors.Is(err, jetstream.ErrNoMessages):
			continue
		case err != nil:
			return received{}, err
		}
		about, err := m.Metadata()
		if err != nil {
			return received{}, err
		}
		decoded, err := nats.Decode(m.Headers(), m.Data())
		return received{decoded, m.Ack, m.Nak, about.NumDelivered > 1}, err
	}
}

func (s *subscriptionNATS) close() { s.conn.Close() }

func sourceNATS(s spec) (receive.Source, error) {
	return nats.NewSource(s.URL, nats.SourceConfig{Stream: s.Topic})
}

func litterNATS(ctx context.Context, address, topic string) error {
	conn, js, err := connectNATS(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = js.Publish(ctx, topic, garbage, jetstream.WithMsgID("garbage"))
	return err
}
