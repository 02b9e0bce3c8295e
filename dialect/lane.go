package dialect

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

// LanesError reports that the schema and the configuration have different numbers of
// lanes. It is fatal, because producers could put one key in different lanes.
type LanesError struct {
	// Schema is the number in the database, and Set the configured number.
	Schema, Set int
}

// Error names both numbers and the remedy.
func (e *LanesError) Error() string {
	return fmt.Sprintf("the schema has %d lanes and lanes is set to %d: set it to %d, or make another outbox as docs/switch/lanes.md says", e.Schema, e.Set, e.Schema)
}

// KeyHash returns the hash used for ordering: the first 8 bytes of the SHA-256 of the
// key's UTF-8 bytes, as a big-endian signed integer.
func KeyHash(key string) int64 {
	var room [512]byte // fits any valid key, which keeps the copy off the heap
	sum := sha256.Sum256(append(room[:0], key...))
	return int64(binary.BigEndian.Uint64(sum[:8])) //nolint:gosec // the same 64 bits, signed, as the column is
}

// LaneOfKey returns a key's lane: its hash, taken as unsigned, modulo lanes.
func LaneOfKey(keyHash int64, lanes int) int {
	return int(uint64(keyHash) % uint64(lanes)) //nolint:gosec // the same 64 bits, unsigned; lanes is 1 to MaxLanes
}

// LaneOfID returns the lane of a message without a key. It hashes the id's 16 bytes and
// applies [LaneOfKey].
func LaneOfID(id [16]byte, lanes int) int {
	sum := sha256.Sum256(id[:])
	return int(binary.BigEndian.Uint64(sum[:8]) % uint64(lanes)) //nolint:gosec // lanes is 1 to MaxLanes
}
