package storetest

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// These helpers serve tests that surround the rows that an operation names with rows that differ in
// one column, upwards and downwards. A condition that is slightly too wide hits one.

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

// lettered returns a message for each topic. Its first letter, a to e, selects a key of
// lane 1, in the order of their hashes. After any other letter it has no key.
func lettered(topics string) (list []dialect.Message) {
	keys := []string{Key(0), Key(1), Key(2), Key(3), Key(4)}
	slices.SortFunc(keys, func(a, b string) int { return cmp.Compare(dialect.KeyHash(a), dialect.KeyHash(b)) })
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

// park settles ready rows into the states that a list in the form of [Fixture.Parked] names.
func (f *Fixture) park(lease dialect.Lease, list string) {
	f.Helper()
	var s dialect.Settlement
	for entry := range strings.FieldsSeq(list) {
		if topic, state, _ := strings.Cut(entry, ":"); state == "held" {
			s.Hold = append(s.Hold, f.Ref(topic))
		} else {
			s.Failed = append(s.Failed, failed(f.Ref(topic), state))
		}
	}
	f.settleOnly(lease, s)
}

// settleOnly is [Fixture.Settle] without the invariant, for tests that compare all rows.
func (f *Fixture) settleOnly(lease dialect.Lease, s dialect.Settlement) {
	f.Helper()
	ok, err := f.Store.Settle(f.Context(), f.DB, lease, time.Hour, s)
	f.OK(err)
	f.Is("the lease is held", ok, true)
	f.tick()
}

func (f *Fixture) doneTopics() []string { return f.List(`SELECT topic FROM {done} ORDER BY seq`) }
