package frozen

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// repeatVersion is the UUID version that tells a catch-up's copies from those of a replay, which have 5. Both have [ReplayOfHeader].
const repeatVersion = 8

// RepeatID returns the id under which a catch-up stores a message again, behind a missing one of its key.
func RepeatID(id, missing [16]byte) [16]byte {
	sum := sha256.Sum256(append(id[:], missing[:]...))
	sum[6], sum[8] = sum[6]&0x0f|repeatVersion<<4, sum[8]&0x3f|0x80 // the version and the variant
	return [16]byte(sum[:16])
}

// OriginalOf returns the id of the message that a replay has copied to this one, if any. A catch-up's copy counts as a
// message of its own, because it alone has its true place in the key.
func OriginalOf(id [16]byte, headers map[string]string) (original [16]byte, ok bool) {
	text := headers[ReplayOfHeader]
	if text == "" || id[6]>>4 == repeatVersion {
		return original, false
	}
	decoded, _ := hex.DecodeString(strings.ReplaceAll(text, "-", "")) // a producer may set the header to anything
	copy(original[:], decoded)
	return original, true
}
