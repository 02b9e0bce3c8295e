package selection

import (
	"context"
	"math"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlkey"
)

// basic is the lister for an engine from another module. It uses only package dialect.
type basic struct {
	engine *engine.Engine
	db     dialect.DB
	lanes  int
}

// basicPage is the number of parked messages that basic reads at a time. It is small because the payloads are read too.
const basicPage = 20

// Now returns the end of time, so that only the store judges a message's age.
func (basic) Now(context.Context) (int64, error) { return math.MaxInt64, nil }

func (b basic) Ready(ctx context.Context, f dialect.Filter, lane int, after int64, limit int) (rows []Row, err error) {
	f.All = true
	refs, err := b.engine.FindReady(ctx, b.db, f, lane, after, limit)
	for _, ref := range refs {
		rows = append(rows, Row{ID: ref.ID, Lane: lane, Seq: ref.Place, Decoded: frozen.Decoded{State: dialect.Ready}})
	}
	return rows, err
}

func (b basic) Parked(ctx context.Context, f dialect.Filter, after int64, limit int) (rows []Row, err error) {
	f.All = true
	_, err = new(batchsize.Size).All(ctx, b.engine, basicPage, limit, func(n int) (int, error) {
		page, err := b.engine.Store.Parked(ctx, b.db, f, after, n)
		if err != nil {
			return 0, err
		}
		for i := range page {
			p := &page[i]
			due := p.DueIn.V.Microseconds() // the row's Now is 0
			rows = append(rows, Row{
				ID: p.ID, Lane: p.Lane, Replay: p.Replay, Seq: p.Seq, Pos: p.Pos, Revision: p.Revision, Key: p.Key,
				Decoded: frozen.Decode(frozen.Stored{State: p.State, Reason: p.Reason, Type: p.Type, Due: due, DueIn: p.DueIn.V}),
				Created: p.CreatedAt.UnixMicro(), At: p.ParkedAt.UnixMicro(), Erased: p.Headers == sqlkey.Erased,
			})
			after = p.Pos
		}
		return len(page), nil
	})
	return rows, err
}

func (b basic) Lookup(ctx context.Context, table dialect.Table, f dialect.Filter) (all []Row, err error) {
	if table == dialect.ParkedTable {
		return b.Parked(ctx, f, 0, math.MaxInt)
	}
	for lane := range b.lanes {
		rows, err := b.Ready(ctx, f, lane, 0, len(f.IDs))
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	return all, nil
}
