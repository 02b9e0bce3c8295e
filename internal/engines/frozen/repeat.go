package frozen

import (
	"crypto/sha1" //nolint:gosec // it only spreads ids

	"github.com/google/uuid"
)

// repeatVersion tells a catch-up's copies from those of a replay, whose ids have version 5. Both have [ReplayOfHeader].
const repeatVersion = 8

// RepeatID returns the id under which a catch-up stores a message again, behind a missing one of its key.
func RepeatID(id, missing uuid.UUID) uuid.UUID {
	return uuid.NewHash(sha1.New(), id, append([]byte("behind "), missing[:]...), repeatVersion) //nolint:gosec // as above
}

// OriginalOf returns the id of the message that a replay has copied to this one, if any. A catch-up's copy counts as a
// message of its own, because it alone has its true place in the key.
func OriginalOf(id uuid.UUID, headers map[string]string) (original uuid.UUID, ok bool) {
	text := headers[ReplayOfHeader]
	if text == "" || id.Version() == repeatVersion {
		return uuid.Nil, false
	}
	original, _ = uuid.Parse(text) // a producer may set the header too
	return original, true
}
