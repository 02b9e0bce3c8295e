package redis

import (
	"context"
	"regexp"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
)

// This file tells another program's work from a failover or a restore. All three leave the group ahead of the position.
//
// The source can miss a move while instances run, or before a restart of Redis. It misses all without the permissions
// +xinfo|consumers and +xinfo|stream, and sees XGROUP SETID and a new group only from Redis 7 on. It then assumes a
// restore, and reads the entries again.

// skew is how far the clocks of Redis and the receiver may differ.
const skew = time.Minute

// receiverName matches the consumer names of all receivers.
var receiverName = regexp.MustCompile("^" + anonymous + "(-[[:alnum:]]{16})?$")

// needsDecision reports whether another program or tool has moved the group past a position, and no operator has said where to go on.
func (r *reader) needsDecision(ctx context.Context, v view, p position.Position) (bool, error) {
	at := markOf(p)
	if p.Offset == "" || p.Stale || !at.id.before(v.delivered) {
		return false, nil
	}
	if v.known && at.id == v.last {
		// Either the group is beyond the stream's end, or an entry came and was read in the middle of the view.
		passed, err := r.entries(ctx, at.id, v.delivered, 1)
		if len(passed) == 0 {
			return false, err
		}
	}
	skipsAll := p.Skip && !v.delivered.isAfter(p.Moved)
	if skipsAll || p.Reread || at.id.before(at.reread) {
		return false, nil
	}
	if !p.Undecided {
		moved, err := r.movedByOthers(ctx, v, p)
		if !moved {
			return false, err
		}
	}
	if v.pending == 0 {
		return true, nil
	}
	_, allPending, err := r.walk(ctx, at, v.delivered, v.pending)
	return !allPending, err
}

// movedByOthers reports whether Redis shows that something else than a receiver has moved the group.
func (r *reader) movedByOthers(ctx context.Context, v view, p position.Position) (bool, error) {
	// XGROUP SETID and CREATE erase the group's count. A read does so only after an XDEL.
	countErased := v.known && v.read == unknown && markOf(p).count != unknown
	if countErased && v.trimmed(v.deleted) && !p.Skip {
		return true, nil
	}
	ours, theirs, err := r.lastReads(ctx)
	// A restart of Redis can renew all times, but keeps their order. It also ends the connection.
	if theirs.After(p.Moved) && (theirs.After(ours) || theirs.After(r.connected)) {
		return true, nil
	}
	// A worker may delete its name when it stops. But no receiver has read an entry that is newer than their last read.
	return !ours.IsZero() && v.delivered.isAfter(ours.Add(skew)), err
}

// lastReads returns when a receiver and any other program have last used the group. A time is zero if Redis shows none.
func (g *group) lastReads(ctx context.Context) (ours, theirs time.Time, err error) {
	members, err := g.members(ctx)
	for name, seen := range members {
		last := &theirs
		if name == g.member || receiverName.MatchString(name) {
			last = &ours
		}
		if seen.After(*last) {
			*last = seen
		}
	}
	return ours, theirs, err
}
