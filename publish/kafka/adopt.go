package kafka

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// adopt gives every partition with a leader a position, flags those that need a decision, and returns a survey with the result.
func (m *member) adopt(ctx context.Context) (*survey, error) {
	for {
		s, err := m.survey(ctx)
		if err != nil {
			return nil, err
		}
		pl := &plan{survey: s, m: m, losses: m.otherOutboxes(s), inherited: make(offsets)}
		if err := pl.create(ctx); err != nil {
			return nil, err
		}
		pl.retire()
		pl.flagUndecided()
		err = pl.apply(ctx)
		switch {
		case errors.Is(err, position.ErrElsewhere): // another instance does the same
			backoff.Sleep(ctx, yieldFor)
		case err != nil, len(pl.moves) == 0:
			return s, err
		default:
			pl.logInherited(ctx)
		}
	}
}

// logInherited logs where a new consumer starts in each topic that its group has read before.
func (pl *plan) logInherited(ctx context.Context) {
	starts := make(map[string]map[int32]int64)
	for p, offset := range pl.inherited {
		if starts[p.topic] == nil {
			starts[p.topic] = make(map[int32]int64)
		}
		starts[p.topic][p.number] = offset
	}
	command := "kafka-consumer-groups.sh --bootstrap-server HOST:PORT --delete --group " + shell.Quote(pl.m.group)
	for topic, byPartition := range starts {
		pl.m.tracker.LogExistingGroup(ctx, command, "group", pl.m.group, "topic", topic, "offsets", byPartition)
	}
}

// create plans the positions that are missing.
func (pl *plan) create(ctx context.Context) error {
	claimed := make(offsets)
	for p, c := range pl.commits {
		if _, ok := pl.positions[p]; !ok {
			claimed[p] = c.offset
			pl.due = append(pl.due, p)
		}
	}
	if err := pl.verify(ctx, claimed); err != nil {
		return err
	}
	suspect := make(offsets)
	for topic, numbers := range pl.partitions {
		original := pl.originalPartitions(topic)
		for _, number := range numbers {
			p := partitionOf{topic, number}
			if _, ok := pl.positions[p]; ok {
				continue
			}
			at, err := pl.beginning(ctx, p, number >= original)
			if errors.Is(err, errNoLeader) {
				continue
			}
			if err != nil {
				return err
			}
			if pl.unstored[p] {
				suspect[p] = at.offset
			}
			if !pl.past.Joined && pl.hasOffset(p) && at.offset == pl.commits[p].offset {
				pl.inherited[p] = at.offset
			}
			creation := pl.m.creation(p, at, origin{first: at.offset, partitions: original})
			creation.Asked = pl.began // another receiver may own the partition
			pl.moves = append(pl.moves, creation)
		}
	}
	// The database may lack records from before the new position too.
	err := pl.verify(ctx, suspect)
	for p := range pl.unstored {
		pl.lose(pl.m.restored(pl.survey, p, suspect[p]))
	}
	return err
}

// beginning returns where a partition without a position begins. Added says that it is younger than the consumer.
// Such a partition is read from its first offset, whatever its timestamps.
func (pl *plan) beginning(ctx context.Context, p partitionOf, added bool) (point, error) {
	first, existed := pl.lostPosition(p)
	switch {
	case pl.isForeign(p):
		return pl.translate(ctx, p)
	case pl.hasOffset(p) && pl.yieldsToGroup(p.topic):
		return pl.commits[p].point, nil
	case existed:
		return point{offset: first, epoch: noEpoch}, nil
	case pl.hasOffset(p) && (!added || len(pl.siblings(p.topic)) == 0):
		return pl.commits[p].point, nil
	case added:
		return point{offset: 0, epoch: noEpoch}, nil
	case slices.ContainsFunc(pl.namesakes[p.topic], pl.wasDeleted):
		return pl.startAt(ctx, p, pl.m.source.start)
	default:
		return pl.resume(ctx, p, 0)
	}
}

// siblings returns the positions that a topic has.
func (s *survey) siblings(topic string) (found []stored) {
	for _, number := range s.partitions[topic] {
		if at, ok := s.positions[partitionOf{topic, number}]; ok {
			found = append(found, at)
		}
	}
	return found
}

// yieldsToGroup reports whether a topic has a position that gives way to the group's offset.
func (s *survey) yieldsToGroup(topic string) bool {
	return slices.ContainsFunc(s.siblings(topic), func(at stored) bool {
		return !at.isBinding() && !s.hasObeyed(partitionOf{topic, at.Partition})
	})
}

// originalPartitions returns how many partitions a topic had when the consumer first read it.
func (s *survey) originalPartitions(topic string) int32 {
	for _, at := range s.siblings(topic) {
		if at.partitions > 0 {
			return at.partitions
		}
	}
	var all, marked int32
	for _, number := range s.partitions[topic] {
		p := partitionOf{topic, number}
		if s.hasOffset(p) && s.commits[p].partitions > 0 {
			return s.commits[p].partitions
		}
		all = max(all, number+1)
		if s.hasOffset(p) {
			marked = max(marked, number+1)
		}
	}
	if s.isOurs(partitionOf{topic, marked - 1}) {
		return marked // every version that names its outbox also commits the offsets of empty partitions
	}
	return all
}

// lostPosition returns the first offset of a position that the database once had.
func (pl *plan) lostPosition(p partitionOf) (first int64, ok bool) {
	for _, other := range pl.namesakes[p.topic] {
		if !pl.wasDeleted(other) {
			return 0, false // the consumer may be back from a mirror, and have retired the position itself
		}
	}
	c := pl.commits[p]
	predatesReading := !pl.past.Joined && !pl.regrouped
	wentBack := pl.unstored[p] || predatesReading
	if c.owner != "" && pl.isOurs(p) && wentBack {
		return c.first, true
	}
	known, ok := pl.m.tracker.First(pl.m.key(p))
	if !ok {
		return 0, false
	}
	at, err := parsePosition(known)
	return at.offset, err == nil
}

// translate returns where a foreign offset leads. It counts only as far as the records are no newer than those that were
// read. A copy keeps the timestamps, so it goes on at the offset. A topic that was created anew is read from its beginning.
func (pl *plan) translate(ctx context.Context, p partitionOf) (point, error) {
	c := pl.commits[p]
	for _, other := range pl.namesakes[p.topic] {
		id, _ := parseTopicID(other.Incarnation)
		isOriginal := id == c.topic && other.Partition == p.number
		if isOriginal && other.isBinding() && other.newest < c.newest { // the database has failed over too
			c.newest = max(0, other.newest-1)
		}
	}
	var from int64
	if c.newest > 0 {
		from = c.newest + 1
	}
	unread, err := pl.since(ctx, p, from)
	if err != nil {
		return point{}, err
	}
	pl.lose(pl.m.replaced(pl.survey, p, c))
	return c.movedTo(min(unread, c.offset)), nil
}

// resume returns where a partition begins if nothing but the consumer's past says how far it was read.
// The records before the offset known are stored.
func (pl *plan) resume(ctx context.Context, p partitionOf, known int64) (point, error) {
	at, err := pl.startAt(ctx, p, pl.resumeTime())
	if err != nil || at.offset <= known {
		return at.movedTo(known), err
	}
	switch {
	case !pl.past.Resume.IsZero():
		pl.lose(pl.m.vanished(p, pl.past))
	case pl.past.Joined && !pl.hasGroup() && len(pl.namesakes[p.topic]) == 0:
		pl.lose(pl.m.vanishedEarly(p))
	}
	return at, nil
}

// resumeTime returns the time before which the consumer needs no record.
func (pl *plan) resumeTime() int64 { return max(pl.m.source.start, pl.past.Resume.UnixMilli()) }

// startAt returns the point that skips the records from before a time.
func (pl *plan) startAt(ctx context.Context, p partitionOf, from int64) (point, error) {
	offset, err := pl.since(ctx, p, from)
	skipped := min(max(0, from-1), time.Now().UnixMilli())
	return point{offset: offset, epoch: noEpoch, newest: skipped}, err
}

// wasDeleted reports whether a namesake was in this cluster, which cannot have two topics of one name.
func (pl *plan) wasDeleted(other stored) bool {
	_, hadID := parseTopicID(other.Incarnation)
	return hadID && pl.ids[other.Topic] != (topicID{}) && other.site == pl.m.site()
}

// retire plans to delete the positions in topics that ours have replaced. After a return from a mirror, they would lead
// far back. The other namesakes may belong to another source.
func (pl *plan) retire() {
	copied := make(map[topicID]bool)
	for p, c := range pl.commits {
		if pl.isForeign(p) {
			copied[c.topic] = true
		}
	}
	for topic, others := range pl.namesakes {
		for _, other := range others {
			id, _ := parseTopicID(other.Incarnation)
			switch {
			case copied[id]: // translate reports it
			case pl.wasDeleted(other):
				pl.lose(deleted(topic, id))
			default:
				continue
			}
			pl.moves = append(pl.moves, position.Move{Key: other.Key, From: other.Offset})
		}
	}
}
