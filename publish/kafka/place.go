package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// place decides where the cursors that are not placed go on, and moves the positions and the client there.
// It leaves out partitions without a leader.
func (m *member) place(ctx context.Context) error {
	for _, c := range m.cursors {
		if c.needsPlacing() {
			c.tried = time.Now()
		}
	}
	for {
		s, err := m.adopt(ctx)
		if err != nil {
			return err
		}
		m.dropRevoked()
		pl := &plan{survey: s, m: m}
		goals, err := pl.place(ctx)
		if err != nil {
			return err
		}
		err = pl.apply(ctx)
		if errors.Is(err, position.ErrElsewhere) {
			backoff.Sleep(ctx, yieldFor) // a partition's last owner has finished its batch
			continue
		}
		if err != nil {
			return err
		}
		var moved []partitionOf
		for p, goal := range goals {
			before := m.cursors[p]
			stays := before.state == doubted && goal.state == placed && before.offset == goal.offset
			if !stays {
				moved = append(moved, p)
				pl.logGoal(ctx, p, goal.offset)
			}
			goal.committed = stays && before.committed
			goal.confirmed = time.Now()
			m.cursors[p] = goal
		}
		m.seek(moved)
		m.pauseWaiting(moved)
		return nil
	}
}

// logGoal logs a repair or a rewind, if a partition that goes on at goal has one.
func (pl *plan) logGoal(ctx context.Context, p partitionOf, goal int64) {
	if !pl.hasOffset(p) || pl.positions[p].Waits() {
		return
	}
	at, group := pl.positions[p].offset, pl.commits[p].offset
	args := []any{"topic", p.topic, "partition", p.number, "position", at, "group", group}
	switch {
	case at <= goal && goal < group:
		pl.m.tracker.LogRepair(ctx, args...)
	case group <= goal && goal < at:
		pl.m.tracker.LogRewind(ctx, args...)
	}
}

// place plans the moves of the cursors that are not placed, and returns their goals.
func (pl *plan) place(ctx context.Context) (map[partitionOf]*cursor, error) {
	goals := make(map[partitionOf]*cursor)
	claimed := make(offsets)
	for p, c := range pl.m.cursors {
		at, ok := pl.positions[p]
		if !c.needsPlacing() || !ok || !pl.hasLeader(p) {
			continue
		}
		if at.Waits() {
			goals[p] = &cursor{state: waiting, point: at.point}
			continue
		}
		pl.due = append(pl.due, p)
		if at.Stale && !at.Skip && pl.commits[p].offset > at.offset {
			claimed[p] = pl.commits[p].offset
		}
	}
	if err := pl.verify(ctx, claimed); err != nil {
		return nil, err
	}
	for _, p := range pl.due {
		goal, err := pl.choose(ctx, p)
		if err != nil {
			return nil, err
		}
		goal, err = pl.fit(ctx, p, goal)
		if err != nil {
			return nil, err
		}
		at := pl.positions[p]
		if at.Skip {
			at.first, at.skipped = goal.offset, at.skipTime()
		}
		goals[p] = placedAt(goal, at.origin, !at.Stale)
		if goal != at.point || !at.isBinding() {
			pl.moves = append(pl.moves, pl.m.move(p, at.offset, goals[p]))
		}
	}
	return goals, nil
}

// choose decides between a partition's position and the group's offset.
//
// The position wins if the group is missing, or is ahead as after a failover of the database. The group
// wins if it is behind, as after a reset of its offsets, or if an operator has confirmed a skip.
// A skip that a restore has brought back leads to the same offset as before.
func (pl *plan) choose(ctx context.Context, p partitionOf) (point, error) {
	at, group := pl.positions[p], pl.commits[p]
	switch {
	case pl.hasObeyed(p) && group.skipped == at.skipTime() && group.first > at.offset:
		return at.movedTo(group.first), nil
	case pl.hasObeyed(p) && !at.Stale: // the skip has passed nothing, or a later one hides where it led
		return at.point, nil
	case pl.unstored[p] && at.newest > pl.past.Recent.UnixMilli(): // the inbox remembers all that follows the position
		return at.point, nil
	case pl.unstored[p]:
		pl.lose(pl.m.restored(pl.survey, p, group.offset))
		return group.point, nil
	case pl.followsGroup(p) && group.offset > at.offset:
		return group.point, nil
	case pl.m.cursors[p].state != assigned: // tools change only groups without members
		return at.point, nil
	case pl.followsGroup(p):
		return pl.rewind(ctx, p)
	case pl.isForeign(p) && !at.isBinding():
		return pl.translate(ctx, p)
	case pl.isAnchored(p):
		return at.point, nil
	case p.number >= at.partitions && pl.hasGroup(): // a new partition has no offset yet
		return at.point, nil
	case pl.ids[p.topic] == (topicID{}):
		return pl.resume(ctx, p, 0)
	default:
		return pl.resume(ctx, p, at.offset)
	}
}

// rewind returns the point of a group that is behind the position. The records between the two are stored, so it is
// no loss if they have expired.
func (pl *plan) rewind(ctx context.Context, p partitionOf) (point, error) {
	at, group := pl.positions[p], pl.commits[p]
	start, err := pl.offsetAt(ctx, p, oldest)
	if err != nil {
		return point{}, err
	}
	end, err := pl.offsetAt(ctx, p, newest)
	if err != nil {
		return point{}, err
	}
	intact, err := pl.intactUpTo(ctx, p, at.point)
	if err != nil {
		return point{}, err
	}
	isCut := min(end, intact) < at.offset
	if isCut && !at.Skip {
		pl.lose(pl.m.cutBack(pl.survey, p, at.point))
	}
	goal := group.point
	if group.offset < start {
		goal = group.movedTo(min(start, at.offset))
	}
	if !isCut {
		goal.peak = max(at.offset, at.peak)
	}
	return goal, nil
}

// fit returns the goal if the partition still has it. Otherwise it plans a loss, and returns a point that exists.
// The brokers tell which is the case, so the gaps that compaction and transactions leave do not count.
func (pl *plan) fit(ctx context.Context, p partitionOf, goal point) (point, error) {
	c := pl.m.cursors[p]
	if c.state == doubted && c.offset == goal.offset {
		return goal, nil // the client watches the point that it is at
	}
	intact, err := pl.intactUpTo(ctx, p, goal)
	if err != nil {
		return point{}, err
	}
	if intact < goal.offset {
		pl.lose(pl.m.cutBack(pl.survey, p, goal))
		return goal.movedTo(intact), nil
	}
	if c.state != outside || c.offset != goal.offset {
		return goal, nil // the next fetch shows whether it is in range
	}
	start, err := pl.offsetAt(ctx, p, oldest)
	if err != nil {
		return point{}, err
	}
	if goal.offset < start {
		if unread := goal.unread(); unread.offset < start {
			pl.trims = append(pl.trims, pl.m.trimmed(pl.survey, p, unread, start))
		}
		goal.offset, goal.epoch = start, noEpoch
		return goal, nil
	}
	// The leader cannot say where its log differs, so read all that the inbox remembers.
	again, err := pl.since(ctx, p, pl.resumeTime())
	pl.lose(pl.m.cutBack(pl.survey, p, goal))
	return goal.movedTo(min(goal.offset, again)), err
}
