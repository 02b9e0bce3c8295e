package kafka_test

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/backuptest"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// sourceTarget returns the suite's target for a single broker.
func sourceTarget(address string, options ...kgo.Opt) sourcetest.Target {
	const partitions = 3
	through := func(addr string) []kgo.Opt { return append([]kgo.Opt{via(addr)}, options...) }
	open := func(_ context.Context, addr, topic string) (receive.Source, error) {
		return kafka.NewSource(addr, kafka.SourceConfig{Topics: []string{topic}}, through(addr)...)
	}
	r := reader{address, through(address)}
	return sourcetest.Target{
		Outbox: backuptest.Outbox, Backup: backuptest.Backup,
		New:   func(ctx context.Context, topic string) (receive.Source, error) { return open(ctx, address, topic) },
		Topic: func(ctx context.Context) (string, error) { return r.newTopic(ctx, partitions, nil) },
		Publisher: func(context.Context) (relay.Publisher, error) {
			return kafka.Connect(address, kafka.Config{}, r.options...)
		},
		Send: func(ctx context.Context, topic string, headers map[string]string, body []byte) error {
			record := &kgo.Record{Topic: topic, Value: body}
			for name, value := range headers {
				record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
			}
			return r.send(ctx, record)
		},
		SendKeyed: func(ctx context.Context, topic, key string, body []byte) error {
			return r.send(ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: body})
		},
		Prefix:   "ce_",
		Network:  &sourcetest.Network{Address: address, New: open},
		Recreate: func(ctx context.Context, topic string) error { return r.recreate(ctx, topic, partitions) },
		Trim: func(ctx context.Context, topic string) error {
			return r.with(func(k *kgo.Client) error { return kafkatest.Trim(ctx, k, topic) })
		},
		Forget: func(ctx context.Context, topic string) error {
			return r.with(func(k *kgo.Client) error { return kafkatest.DeleteGroup(ctx, k, groupOf(topic)) })
		},
		CutBack: func(ctx context.Context, topic string, keep int) error {
			return r.cutBack(ctx, topic, partitions, keep)
		},
		SharesPosition: true,
		Patience:       await.Patience,
	}
}

// groupOf returns the name of the suite's consumer of a topic.
func groupOf(topic string) string { return strings.ReplaceAll(topic, ".", "-") }

// with calls f with a new client, which sends each record to the partition that it names.
func (r reader) with(f func(*kgo.Client) error) error {
	k, err := r.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer k.Close()
	return f(k)
}

func (r reader) send(ctx context.Context, records ...*kgo.Record) error {
	return r.with(func(k *kgo.Client) error { return k.ProduceSync(ctx, records...).FirstErr() })
}

func (r reader) recreate(ctx context.Context, topic string, partitions int32) error {
	return r.with(func(k *kgo.Client) error {
		if err := kafkatest.DeleteTopic(ctx, k, topic); err != nil {
			return err
		}
		return await.Poll(ctx, func(ctx context.Context) error { return kafkatest.CreateTopic(ctx, k, topic, partitions, nil) })
	})
}

// cutBack builds a topic anew with its first records and the group's offsets. The offsets lose their marks,
// so only the end of the partition shows what has happened.
func (r reader) cutBack(ctx context.Context, topic string, partitions int32, keep int) error {
	return r.with(func(k *kgo.Client) error {
		offsets, err := kafkatest.Offsets(ctx, k, groupOf(topic), topic)
		if err != nil {
			return err
		}
		records, err := r.records(ctx, topic)
		if err != nil {
			return err
		}
		if err := r.recreate(ctx, topic, partitions); err != nil {
			return err
		}
		for partition, o := range offsets {
			if err := kafkatest.Commit(ctx, k, groupOf(topic), topic, partition, o.At, ""); err != nil {
				return err
			}
		}
		var kept []*kgo.Record
		for _, record := range records[:keep] {
			kept = append(kept, &kgo.Record{Topic: topic, Value: record.Value, Timestamp: record.Timestamp})
		}
		return r.send(ctx, kept...)
	})
}
