package redis

import (
	"context"
	"slices"
	"time"
)

// An extent says which entries a stream still has. It is zero before Redis 7, and without the permission for XINFO STREAM.
type extent struct {
	known          bool
	first          entryID // the oldest entry; in an empty stream, the id after last
	last           entryID // the newest entry that was ever added
	deleted        entryID // the newest entry that XDEL has removed
	added, removed int64
}

func (g *group) extent(ctx context.Context) (extent, error) {
	answer, err := send(ctx, g.client, 2, "xinfo", "stream", g.stream).Result()
	info := fields(answer)
	added := number(info["entries-added"])
	if added == unknown {
		return extent{}, g.overlook(err)
	}
	e := extent{
		known:   true,
		first:   parseID(element(info["first-entry"], 0)),
		last:    parseID(info["last-generated-id"]),
		deleted: parseID(info["max-deleted-entry-id"]),
		added:   added,
		removed: added - number(info["length"]),
	}
	if e.removed == e.added {
		e.first = e.last.next()
	}
	return e, nil
}

// trimmed reports whether all entries up to id are gone.
func (e extent) trimmed(id entryID) bool { return id.before(e.first) }

// intactAfter reports whether nothing suggests that an entry after id is gone.
func (e extent) intactAfter(id entryID) bool { return !e.trimmed(id) && !id.before(e.deleted) }

// endsBefore reports whether id belongs to an entry that the stream has never had.
func (e extent) endsBefore(id entryID) bool { return e.known && e.last.before(id) && !id.isStart() }

// count returns how many entries were added before the next one that a reader at id gets. Redis shows
// that only at the stream's two ends. Elsewhere count returns otherwise.
func (e extent) count(id entryID, otherwise int64) int64 {
	hasStarted := id.isStart() && id.before(startID(time.Now()).next())
	switch {
	case !e.known:
		return unknown
	case id == e.last:
		return e.added
	case e.trimmed(id):
		return e.removed
	case hasStarted && e.last.before(id) && otherwise == unknown:
		return e.added
	}
	return otherwise
}

// countBefore returns how many entries were added before a batch. That is unknown unless the batch touches an end of the stream.
func (e extent) countBefore(batch []record) int64 {
	if batch[len(batch)-1].id == e.last {
		return e.added - int64(len(batch))
	}
	oldest := slices.IndexFunc(batch, func(r record) bool { return r.id == e.first })
	if oldest < 0 {
		return unknown
	}
	return e.removed - int64(oldest)
}

// skips reports whether a reader at m misses trimmed entries, or may, if count entries were added before the next that it gets.
func (e extent) skips(m mark, count int64) bool {
	m = m.furthest()
	if !e.trimmed(m.id) || m.id == e.last {
		return false
	}
	if m.count == unknown {
		return count > 0 && !m.id.isStart() // what is gone may be older than the consumer
	}
	return count > m.count
}
