package kafka

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/receive"
)

// isForeign reports whether an offset was committed for another topic of the same name. MirrorMaker copies
// offsets to another cluster. And brokers delete a topic's offsets with it, but accept a late commit.
func (m *member) isForeign(p partitionOf, at position) bool {
	return at.topic != (topicID{}) && at.topic != m.topics[p.topic]
}

// from returns the time at which a partition without a usable offset begins.
func (m *member) from(past receive.Past) int64 { return max(m.start, past.Resume.UnixMilli()) }

// place returns where to read the partitions whose offsets are missing or foreign.
//
// A foreign offset counts only as far as the records are no newer than its mark. A copy keeps the
// timestamps, so it goes on at the offset. A topic that was created anew is read from its beginning.
func (m *member) place(ctx context.Context, committed positions, past receive.Past) (offsets, error) {
	from := make(times)
	for p, at := range committed {
		switch {
		case at.offset < 0:
			from[p] = m.from(past)
		case m.isForeign(p, at) && at.newest > 0:
			from[p] = at.newest + 1
		case m.isForeign(p, at):
			from[p] = 0
		}
	}
	found, err := m.since(ctx, from)
	for p := range found {
		if at := committed[p]; at.offset >= 0 {
			found[p] = min(found[p], at.offset)
		}
	}
	return found, err
}

// assigned decides where to read the partitions that the member has just got, and reports what that misses.
// It costs no request for those with a usable offset.
func (m *member) assigned(ctx context.Context, answer *kmsg.OffsetFetchResponse) error {
	committed, past := positionsOf(answer), m.memory.Past()
	moved, err := m.place(ctx, committed, past)
	if err != nil {
		return err
	}
	losses := m.shared(committed)
	for p, at := range committed {
		switch {
		case at.offset < 0:
			if moved[p] > 0 && !past.Resume.IsZero() { // records are skipped, or the brokers have dropped some
				losses = append(losses, m.vanished(p, past))
			}
			at.newest = min(max(0, m.from(past)-1), time.Now().UnixMilli())
		case m.isForeign(p, at):
			losses = append(losses, m.replaced(p, at))
		case isOthers(at, past):
			moved[p] = at.offset // replaces the mark, so that it is reported only while the other consumer runs
		}
		committed[p] = at
	}
	if err := m.lost(ctx, losses); err != nil {
		return err
	}
	m.mu.Lock()
	maps.Copy(m.positions, committed)
	m.mu.Unlock()
	m.seek(moved)
	return nil
}

// seek moves partitions. The next commit includes them, even if they have no records.
func (m *member) seek(to offsets) {
	set := make(map[string]map[int32]kgo.EpochOffset)
	m.mu.Lock()
	for p, offset := range to {
		if set[p.topic] == nil {
			set[p.topic] = make(map[int32]kgo.EpochOffset)
		}
		set[p.topic][p.number] = kgo.EpochOffset{Epoch: -1, Offset: offset}
		m.positions[p] = position{offset, m.positions[p].mark}
	}
	m.mu.Unlock()
	m.kafka.SetOffsets(set)
}

// advance moves the positions past the records. A timestamp in the future counts as the present, so
// that later records are still newer than the mark.
func (m *member) advance(fetches kgo.Fetches) {
	now := time.Now().UnixMilli()
	m.mu.Lock()
	defer m.mu.Unlock()
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		p := partitionOf{f.Topic, f.Partition}
		at := m.positions[p]
		for _, r := range f.Records {
			if at.offset = r.Offset + 1; !r.Attrs.IsControl() {
				at.newest = max(at.newest, min(r.Timestamp.UnixMilli(), now))
			}
		}
		m.positions[p] = at
	})
}

func (m *member) position(p partitionOf) position {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.positions[p]
}

// repair reports the partitions that no longer have the member's position, and moves them to one that exists.
// The brokers tell which those are, so the gaps that compaction and transactions leave do not count.
func (m *member) repair(ctx context.Context, fetches kgo.Fetches) error {
	var losses []receive.Loss
	moved, outside := make(offsets), make(offsets)
	fetches.EachError(func(topic string, number int32, err error) {
		p := partitionOf{topic, number}
		if cut, ok := errors.AsType[*kgo.ErrDataLoss](err); ok { // the leader knows where its log differs
			moved[p], losses = cut.ResetTo, append(losses, m.cutBack(p, cut.ConsumedTo))
		} else if is(err, kerr.OffsetOutOfRange) {
			outside[p] = m.position(p).offset
		}
	})
	if len(moved)+len(outside) == 0 {
		return nil
	}
	if _, err := m.recheck(ctx); err != nil { // an old broker answers for a new topic of the same name
		return err
	}
	again, err := m.since(ctx, each(outside, m.from(m.memory.Past())))
	if err != nil {
		return err
	}
	starts, err := m.list(ctx, each(outside, oldest))
	if err != nil {
		return err
	}
	for p, offset := range outside {
		if offset < starts[p] {
			moved[p], losses = starts[p], append(losses, m.trimmed(p, offset, starts[p]))
		} else {
			moved[p], losses = max(starts[p], min(offset, again[p])), append(losses, m.cutBack(p, offset))
		}
	}
	if err := m.lost(ctx, losses); err != nil {
		return err
	}
	m.seek(moved)
	return nil
}
