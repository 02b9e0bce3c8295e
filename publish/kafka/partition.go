package kafka

import (
	"errors"
	"hash/crc32"
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Partitioner names the hash that maps a key to a partition. All clients that write to a topic
// must use the same one, or a key's records end up in several partitions.
type Partitioner string

const (
	// Murmur2 is the default of the Java client and franz-go.
	Murmur2 Partitioner = "murmur2"
	// CRC32 is the default of librdkafka and the clients built on it. Unlike librdkafka, it always sends
	// the empty key to the same partition, to keep that key in order.
	CRC32 Partitioner = "crc32"
	// FNV1a is the default of sarama, and so of Watermill. It does not match sarama's
	// NewReferenceHashPartitioner, which treats the hash's sign differently.
	FNV1a Partitioner = "fnv1a"
)

// hasher returns the partitioner's hash function, or nil if the client's default applies.
func (p Partitioner) hasher() (kgo.PartitionerHasher, error) {
	switch p {
	case "", Murmur2:
		return nil, nil
	case CRC32:
		// kgo.SaramaHasher gives other results on 32-bit platforms.
		return func(key []byte, n int) int { return int(int64(crc32.ChecksumIEEE(key)) % int64(n)) }, nil
	case FNV1a:
		return kgo.SaramaCompatHasher(fnv1a), nil
	}
	return nil, errors.New("kafka publisher: Config.Partitioner is unknown: use murmur2, crc32 or fnv1a")
}

func fnv1a(key []byte) uint32 {
	hash := fnv.New32a()
	_, _ = hash.Write(key) // never fails
	return hash.Sum32()
}
