package kafkatest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Trim deletes all but the newest record of each partition, as retention would.
func Trim(ctx context.Context, k *kgo.Client, topic string) error { return trim(ctx, k, topic, 1) }

// Empty deletes all records of a topic.
func Empty(ctx context.Context, k *kgo.Client, topic string) error { return trim(ctx, k, topic, 0) }

func trim(ctx context.Context, k *kgo.Client, topic string, keep int64) error {
	ends, err := Ends(ctx, k, topic)
	if err != nil {
		return err
	}
	var starts kadm.Offsets
	for partition, end := range ends {
		starts.AddOffset(topic, partition, max(0, end-keep), -1)
	}
	deleted, err := kadm.NewClient(k).DeleteRecords(ctx, starts)
	return errors.Join(err, deleted.Error())
}

// CutBack kills Apache Kafka, and restarts it with only the first batches of a topic's partition 0, as after a power failure.
func (s *Server) CutBack(ctx context.Context, topic string, batches int) error {
	if err := s.Kill(ctx); err != nil {
		return err
	}
	path := filepath.Join(s.dir, "data", topic+"-0", fmt.Sprintf("%020d.log", 0))
	segment, err := os.ReadFile(path) //nolint:gosec // the test's own broker
	if err != nil {
		return err
	}
	var size int64
	for range batches { // a batch begins with its offset and the length of the rest
		size += 12 + int64(binary.BigEndian.Uint32(segment[size+8:]))
	}
	if err := os.Truncate(path, size); err != nil {
		return err
	}
	return s.Start(ctx)
}
