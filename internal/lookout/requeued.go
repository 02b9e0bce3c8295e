package lookout

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engine"
	"github.com/outbox-suite/outbox/internal/frozen"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlrepair"
)

// slack widens a search at both ends. A requeue or a relay may take that long to commit a due time.
const slack = time.Minute

// A Mark is the database's time at a search, in Unix microseconds. The zero value precedes all searches.
type Mark int64

// RequeuedSince reports whether an undecodable message may have been requeued since a mark, and returns the next mark.
//
// A requeue makes the message due at once, and a relay then postpones it by [frozen.RequeuedDelay]. So the search reads
// only the retries that are due between the marks, or that much later. If a deadline or a pace gives the message another
// due time, the search finds it shortly before then.
func RequeuedSince(ctx context.Context, o *outbox.Outbox, db dialect.DB, last Mark) (found bool, next Mark, _ error) {
	e := engine.Of(o)
	if !e.Has.Builtin {
		return true, last, nil
	}
	tables := sqlrepair.New(e.SQL(), db)
	now, err := tables.Now(ctx)
	if err != nil {
		return false, last, err
	}
	from := time.UnixMicro(max(0, int64(last)-slack.Microseconds()))
	until := time.UnixMicro(now).Add(slack)
	for _, delay := range []time.Duration{0, frozen.RequeuedDelay} {
		ids, err := tables.Due(ctx, o.Tables().Lanes, undecodable(from.Add(delay), until.Add(delay)))
		if err != nil {
			return false, last, err
		}
		found = found || len(ids) > 0
	}
	return found, Mark(now), nil
}

// Requeued returns the ids of all requeued undecodable messages, in the order in which they came. It reads all retries.
// The timeout bounds each call to the store.
func Requeued(ctx context.Context, o *outbox.Outbox, db dialect.DB, timeout time.Duration) ([][16]byte, error) {
	e := engine.Of(o)
	if !e.Has.Builtin {
		return listRequeued(ctx, e.Store, db, timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return sqlrepair.New(e.SQL(), db).Due(ctx, o.Tables().Lanes, undecodable(time.Unix(0, 0), time.Time{}))
}

// undecodable selects the undecodable messages among the retries that are due between two times.
func undecodable(from, until time.Time) sqlrepair.Span {
	return sqlrepair.Span{Type: frozen.UndecodableType, State: dialect.Retry, From: from, Until: until}
}

// listRequeued is [Requeued] for an engine that is not built in.
func listRequeued(ctx context.Context, store dialect.Store, db dialect.DB, timeout time.Duration) (ids [][16]byte, _ error) {
	const pageSize = 20 // a page has the payloads too
	requeued := dialect.Filter{Type: frozen.UndecodableType, States: []string{dialect.Retry}}
	seqs := make(map[[16]byte]int64)
	for after := int64(0); ; {
		brief, cancel := context.WithTimeout(ctx, timeout)
		page, err := store.Parked(brief, db, requeued, after, pageSize)
		cancel()
		if err != nil || len(page) == 0 {
			slices.SortFunc(ids, func(a, b [16]byte) int { return cmp.Compare(seqs[a], seqs[b]) })
			return ids, err
		}
		for i := range page {
			m := &page[i]
			ids = append(ids, m.ID)
			seqs[m.ID] = m.Seq
			after = m.Pos
		}
	}
}
