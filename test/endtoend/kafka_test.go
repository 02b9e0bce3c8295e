package endtoend

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

func launchKafka(t *testing.T) (server, string) {
	t.Helper()
	s := kafkatest.New(t)
	return s, s.Address
}

func prepareKafka(ctx context.Context, address, topic string) error {
	k, err := kgo.NewClient(kgo.SeedBrokers(address), kafkatest.Auth())
	if err != nil {
		return err
	}
	defer k.Close()
	return kafkatest.CreateTopic(ctx, k, topic, 3, nil)
}

func publishKafka(address string) (relay.Publisher, error) {
	return kafka.Connect(address, kafka.Config{}, kafkatest.Auth())
}

type subscriptionKafka struct{ client *kgo.Client }

func subscribeKafka(_ context.Context, address, topic string) (subscription, error) {
	// Join as a static group member, which gets its partitions back at once when it reconnects.
	k, err := kgo.NewClient(
		kgo.SeedBrokers(address), kafkatest.Auth(), kgo.ConsumerGroup("billing"), kgo.InstanceID("billing-1"), kgo.ConsumeTopics(topic),
		kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
	)
	return &subscriptionKafka{k}, err
}

func (s *subscriptionKafka) next(ctx context.Context) (received, error) {
	for {
		f := s.client.PollRecords(ctx, 1)
		switch {
		case ctx.Err() != nil:
			return received{}, ctx.Err()
		case f.Err() != nil:
			return received{}, f.Err()
		case f.NumRecords() == 0:
			continue
		}
		r := f.Records()[0]
		m, err := kafka.Decode(r)
		return received{m, func() error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			return s.client.CommitRecords(ctx, r)
		}, func() error { return errAgain }, false}, err
	}
}

// close closes the client. As a static member it stays in the group, and the next subscription takes its place.
func (s *subscriptionKafka) close() { s.client.CloseAllowingRebalance() }

func sourceKafka(s spec) (receive.Source, error) {
	return kafka.NewSource(s.URL, kafka.SourceConfig{Topics: []string{s.Topic}}, kafkatest.Auth())
}

func litterKafka(ctx context.Context, address, topic string) error {
	k, err := kgo.NewClient(kgo.SeedBrokers(address), kafkatest.Auth())
	if err != nil {
		return err
	}
	defer k.Close()
	return k.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte(key(5)), Value: garbage}).FirstErr()
}
