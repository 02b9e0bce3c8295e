package kafka

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/internal/handling/position"
)

// noEpoch stands for a leader epoch that is unknown.
const noEpoch = -1

// A point is where a partition is read next.
type point struct {
	offset int64
	// epoch is the leader epoch of the record before the offset.
	epoch int32
	// newest is the latest timestamp before the offset, in Unix milliseconds, or 0 if that is unknown.
	newest int64
	// peak is the offset from which the consumer was rewound. The records before it may expire without a loss.
	peak int64
}

// movedTo returns the point at an offset that the member has not reached by reading.
func (at point) movedTo(offset int64) point {
	return point{offset: offset, epoch: noEpoch, newest: at.newest}
}

// unread returns the point from which records must not expire.
func (at point) unread() point { return at.movedTo(max(at.offset, at.peak)) }

// An origin says how the consumer began to read a partition. Both the position and
// the group's offset carry it, so that either can restore the other.
type origin struct {
	// first is the offset from which the position has been trusted, and has skipped nothing.
	first int64
	// partitions is how many partitions the topic had when the consumer first read it, or 0 if that is unknown.
	partitions int32
	// skipped is the [stored.skipTime] of the last skip that the consumer has obeyed, or 0.
	skipped int64
}

// A stored is a partition's position in the consumer's database.
type stored struct {
	position.Position
	point
	origin
	// site is the [member.site] of the member that has written it.
	site string
}

// isBinding reports whether the position counts for more than a group that is ahead of it.
func (s stored) isBinding() bool { return !s.Stale && !s.Skip }

// skipTime identifies the skip of a position that has one.
func (s stored) skipTime() int64 { return s.Moved.UnixMicro() }

func parsePosition(p position.Position) (stored, error) {
	offset, err := strconv.ParseInt(p.Offset, 10, 64)
	if err != nil || offset < 0 {
		return stored{}, fmt.Errorf("topic %q, partition %d: the stored position %q is not an offset: correct it in the outbox's control table", p.Topic, p.Partition, p.Offset)
	}
	note := fields(strings.Split(p.Note, " "))
	return stored{
		Position: p,
		point:    point{offset: offset, epoch: note.int32(0, noEpoch), newest: note.int64(1), peak: note.int64(6)},
		origin:   origin{first: note.int64(2), partitions: note.int32(3, 0), skipped: note.int64(5)},
		site:     note.text(4),
	}, nil
}

// key returns the key of a partition's position.
func (m *member) key(p partitionOf) position.Key {
	id := m.topics[p.topic]
	incarnation := hex.EncodeToString(id[:])
	if id == (topicID{}) {
		incarnation = position.Name("cluster " + m.clusterID)
	}
	return position.Key{Broker: "kafka", Group: position.Name(m.group), Topic: p.topic, Partition: p.number, Incarnation: incarnation}
}

// creation returns the move that creates a position.
func (m *member) creation(p partitionOf, at point, o origin) position.Move {
	return position.Move{
		Key:  m.key(p),
		To:   strconv.FormatInt(at.offset, 10),
		Note: fmt.Sprintf("%d %d %d %d %s %d %d", at.epoch, at.newest, o.first, o.partitions, m.site(), o.skipped, at.peak),
	}
}

// move returns the move of a position that exists.
func (m *member) move(p partitionOf, from int64, to *cursor) position.Move {
	move := m.creation(p, to.point, to.origin)
	move.From = strconv.FormatInt(from, 10)
	return move
}

// site names the cluster and its address. The id alone would not do, because clusters from one image often share it.
func (m *member) site() string { return digest(m.clusterID + " " + m.source.brokers) }
