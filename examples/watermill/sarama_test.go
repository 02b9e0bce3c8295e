package watermill

import (
	"errors"
	"fmt"
	"testing"

	"github.com/IBM/sarama"

	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/relay"
)

func testPartitioners(t *testing.T, address string) {
	for ours, theirs := range map[kafka.Partitioner]sarama.PartitionerConstructor{
		kafka.FNV1a: sarama.NewConfig().Producer.Partitioner,
		kafka.CRC32: sarama.NewConsistentCRCHashPartitioner,
	} {
		for _, partitions := range []int32{1, 2, 3, 6, 16, 31} {
			name := fmt.Sprint(ours, "-", partitions)
			t.Run(name, func(t *testing.T) {
				for key, got := range place(t, address, name, ours, partitions) {
					want, err := theirs(name).Partition(&sarama.ProducerMessage{Key: sarama.StringEncoder(key)}, partitions)
					check(t, err)
					if got != want {
						t.Fatalf("%q is in partition %d, but sarama chooses %d", key, got, want)
					}
				}
			})
		}
	}
}

// place publishes many keys to a new topic, and returns their partitions. About half of their hashes have the sign bit.
func place(t *testing.T, address, topic string, partitioner kafka.Partitioner, partitions int32) map[string]int32 {
	empty := newMessage(topic, "")
	empty.EmptyKey = true
	messages := []relay.Message{empty, newMessage(topic, "EM9aalT")} // its FNV-1a is the lowest int32
	for i := range 500 {
		for _, format := range []string{"order-%d", "%d-größe", "注文%d", "📦%d"} {
			messages = append(messages, newMessage(topic, fmt.Sprintf(format, i)))
		}
	}
	client := createTopic(t, address, topic, partitions)
	publisher, err := kafka.Connect(address, kafka.Config{Partitioner: partitioner})
	check(t, err)
	closeAfter(t, publisher)
	ctx := patient(t)
	check(t, errors.Join(publisher.Publish(ctx, messages)...))

	client.AddConsumeTopics(topic)
	placed := make(map[string]int32)
	for len(placed) < len(messages) {
		fetches := client.PollFetches(ctx)
		check(t, fetches.Err())
		for _, r := range fetches.Records() {
			placed[string(r.Key)] = r.Partition
		}
	}
	return placed
}
