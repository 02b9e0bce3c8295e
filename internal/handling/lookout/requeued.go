package lookout

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// Requeued returns the ids of all requeued undecodable messages, in the order in which they came. It reads all retries,
// because a deadline or a rate limit can give such a message any due time. The timeout bounds each call to the store.
func Requeued(ctx context.Context, o *outbox.Outbox, db dialect.DB, timeout time.Duration) ([][16]byte, error) {
	e := engine.Of(o)
	if !e.Has.Builtin {
		return listRequeued(ctx, e.Store, db, timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	all := sqlrepair.Span{Type: frozen.UndecodableType, State: dialect.Retry, From: time.Unix(0, 0)}
	return sqlrepair.New(e.SQL(), db).Due(ctx, o.Tables().Lanes, all)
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
