package redis

import (
	"context"
	"math"
	"math/rand/v2"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/handling/position"
)

// labelGroup names a group that nobody reads. A stream has no id, so this group's random last id serves as one.
// Redis replicates it, saves it and deletes it together with the stream. It is beyond the entries, so it holds back no trim.
const labelGroup = "~outbox-stream-id"

// A view is what Redis shows of a stream and its group.
type view struct {
	extent
	key position.Key // its Incarnation is empty if the stream has no label

	hasGroup  bool
	delivered entryID // the last entry that the group has handed out
	read, lag int64   // Redis's counts before and after that entry, or unknown
	noLag     bool    // the server is older than Redis 7, and never counts
	pending   int64
	head      entryID // the oldest pending entry
}

// view asks for the stream first. So whatever the extent lacks was gone before the group got to where the view shows it.
func (g *group) view(ctx context.Context) (view, error) {
	e, err := g.extent(ctx)
	if err != nil {
		return view{}, err
	}
	v := view{extent: e, key: position.Key{Broker: "redis", Group: position.Name(g.name), Topic: position.Name(g.stream)}}
	pipe := g.client.Pipeline()
	groups := send(ctx, pipe, 2, "xinfo", "groups", g.stream)
	pending := send(ctx, pipe, 1, "xpending", g.stream, g.name)
	_, err = pipe.Exec(ctx)
	missing := code(err) == "NOGROUP" || redis.HasErrorPrefix(err, "no such key")
	if err != nil && !missing {
		return view{}, err
	}
	for _, group := range list(groups.Val()) {
		info := fields(group)
		switch info["name"] {
		case labelGroup:
			v.key.Incarnation = strconv.FormatUint(parseID(info["last-delivered-id"]).seq, 10)
		case g.name:
			v.hasGroup = !missing
			v.delivered = parseID(info["last-delivered-id"])
			v.read = number(info["entries-read"])
			lag, counts := info["lag"]
			v.lag = number(lag)
			v.noLag = !counts
			v.pending = number(element(pending.Val(), 0))
			v.head = parseID(element(pending.Val(), 1))
		}
	}
	return v, nil
}

// labeledView is like view, but first creates the stream and its label if they are missing.
// If the server refuses that, as it does when it is out of memory, reading goes on without a label.
func (g *group) labeledView(ctx context.Context) (view, error) {
	v, err := g.view(ctx)
	if err != nil || v.key.Incarnation != "" {
		return v, err
	}
	label := entryID{math.MaxInt64, rand.Uint64N(math.MaxInt64)} // some clients parse ids as signed numbers
	err = g.create(ctx, labelGroup, label)
	if err != nil {
		return v, g.overlook(err)
	}
	return g.view(ctx)
}

// acknowledged returns the id up to which the group has acknowledged every entry.
func (v view) acknowledged() entryID {
	if v.pending == 0 || v.delivered.before(v.head) {
		return v.delivered
	}
	return v.head.previous()
}

// miscounts reports whether Redis's count for the group is wrong. Redis does not count for a
// new group. Redis 7 also leaves out trimmed entries, and forgets reads in a failover.
func (v view) miscounts() bool { return v.known && v.count(v.delivered, v.read) != v.read }

// mark returns the mark of the last entry that the group has handed out.
func (v view) mark() mark { return mark{id: v.delivered, count: v.count(v.delivered, v.read)} }
