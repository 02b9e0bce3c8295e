package storetest

import (
	"bytes"
	"cmp"
	"database/sql"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
)

// Message returns a message in its key's lane, or in lane 1 if key is empty.
func Message(topic, key string) dialect.Message {
	m := dialect.Message{
		ID: uuid.New(), Topic: topic, Type: "made", ContentType: "application/json",
		Payload: []byte(`{"a":1}`), Headers: "{}",
	}
	if key == "" {
		m.Lane = 1
		return m
	}
	m.Key = sql.Null[string]{V: key, Valid: true}
	m.KeyHash = sql.Null[int64]{V: dialect.KeyHash(key), Valid: true}
	m.Lane = dialect.LaneOfKey(m.KeyHash.V, Lanes)
	return m
}

// Key returns the nth key of lane 1.
func Key(n int) string {
	for i := 0; ; i++ {
		key := fmt.Sprintf("key-%d", i)
		if dialect.LaneOfKey(dialect.KeyHash(key), Lanes) == 1 {
			if n == 0 {
				return key
			}
			n--
		}
	}
}

// keysByHash returns the first n keys of lane 1, in the order of their hashes.
func keysByHash(n int) (keys []string) {
	for i := range n {
		keys = append(keys, Key(i))
	}
	slices.SortFunc(keys, func(a, b string) int { return cmp.Compare(dialect.KeyHash(a), dialect.KeyHash(b)) })
	return keys
}

// Same reports whether two messages are equal, ignoring Delay. Nil and empty payloads differ.
func Same(a, b dialect.Message) bool {
	a.Delay, b.Delay = 0, 0
	return reflect.DeepEqual(a, b)
}

// Topics returns the topics of rows. Tests name messages by topic.
func Topics(rows []dialect.Row) []string {
	list := []string{}
	for _, r := range rows {
		list = append(list, r.Topic)
	}
	return list
}

// LanesOf returns the lanes of candidates.
func LanesOf(list []dialect.Candidate) (lanes []int) {
	for _, c := range list {
		lanes = append(lanes, c.Lane)
	}
	return lanes
}

// Some tests surround an operation's target rows with rows that are lower or higher in one column. A
// condition that is slightly too wide then matches one of these neighbors.
var lowestID, highestID = [16]byte{15: 1}, [16]byte(bytes.Repeat([]byte{255}, 16))

// in returns a message without a key in a lane.
func in(lane int, topic string) dialect.Message {
	m := Message(topic, "")
	m.Lane = lane
	return m
}

func withID(id [16]byte, m dialect.Message) dialect.Message {
	m.ID = id
	return m
}

func delayed(d time.Duration, m dialect.Message) dialect.Message {
	m.Delay = d
	return m
}

// lettered returns a message for each topic. A topic's first letter, a to e, selects one of five
// keys of lane 1, in the order of their hashes. Any other letter means no key.
func lettered(topics string) (list []dialect.Message) {
	keys := keysByHash(5)
	for topic := range strings.FieldsSeq(topics) {
		key := ""
		if i := int(topic[0] - 'a'); i < len(keys) {
			key = keys[i]
		}
		list = append(list, Message(topic, key))
	}
	return list
}

// failed returns the failure of a row. State is as in [Fixture.Parked].
func failed(row dialect.Ref, state string) dialect.Failure {
	return dialect.Failure{Ref: row, Attempts: 1, Dead: strings.HasPrefix(state, "dead"), Blocking: strings.HasSuffix(state, "*"), Delay: -time.Second}
}
