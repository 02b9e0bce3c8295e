package kafka

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

const (
	// markPrefix begins the metadata of the offsets that a source commits.
	markPrefix = "outbox mark "
	// bareMarkPrefix begins a mark that has only a topic's id. The versions that write it start
	// a partition over if anything else follows, so a longer mark must not use it.
	bareMarkPrefix = "outbox topic "
)

// A mark is the metadata of a committed offset. It says what the offset is valid for.
type mark struct {
	topic topicID
	// newest is the latest timestamp before the offset, in Unix milliseconds, or 0 if that is unknown.
	newest int64
	// identity names the outbox that has stored the records. It may be empty.
	identity string
}

func (k mark) String() string {
	return fmt.Sprintf("%s%x %d %s", markPrefix, k.topic, k.newest, k.identity)
}

// parseMark returns the zero mark for other programs' metadata. It ignores fields that it does not know.
func parseMark(metadata *string) (k mark) {
	if metadata == nil {
		return k
	}
	text, ok := strings.CutPrefix(*metadata, markPrefix)
	if !ok {
		text, ok = strings.CutPrefix(*metadata, bareMarkPrefix)
	}
	fields := append(strings.Split(text, " "), "", "")
	id, err := hex.DecodeString(fields[0])
	if !ok || err != nil || len(id) != len(k.topic) {
		return k
	}
	k.topic, k.identity = topicID(id), fields[2]
	if newest, err := strconv.ParseInt(fields[1], 10, 64); err == nil {
		k.newest = max(0, newest)
	}
	return k
}
