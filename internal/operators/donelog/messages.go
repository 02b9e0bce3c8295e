package donelog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// Sizes returns the bytes of those of the messages that are done.
func (l *Log) Sizes(ctx context.Context, ids [][16]byte) (map[[16]byte]int, error) {
	sizes := make(map[[16]byte]int, len(ids))
	return sizes, l.lookUp(ctx, ids, func(ctx context.Context, part [][16]byte) error {
		found, err := l.tables.Sizes(ctx, dialect.DoneTable, part)
		maps.Copy(sizes, found)
		return err
	})
}

// Messages returns the messages with their content, wherever they are now. It leaves out those that are erased or purged.
// Of several rows with one id, it takes the content of the last that was published, and the lowest Seq.
func (l *Log) Messages(ctx context.Context, ids [][16]byte) (map[[16]byte]dialect.Row, error) {
	found := make(map[[16]byte]dialect.Parked, len(ids))
	left := slices.Clone(ids)
	// Nearly all are done. Any other may be settled during the search.
	for _, table := range []dialect.Table{dialect.DoneTable, dialect.ReadyTable, dialect.ParkedTable, dialect.DoneTable} {
		err := l.lookUp(ctx, left, func(ctx context.Context, part [][16]byte) error {
			rows, err := l.tables.Messages(ctx, table, part)
			for i := 0; i < len(rows) && err == nil; i++ {
				if rows[i].Headers != dialect.Erased {
					found[rows[i].ID] = merge(found[rows[i].ID], rows[i])
				}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		left = slices.DeleteFunc(left, func(id [16]byte) bool { return found[id].State != "" })
	}
	messages := make(map[[16]byte]dialect.Row, len(found))
	for id := range found {
		messages[id] = found[id].Row
	}
	return messages, nil
}

// CreatedAt returns when the done rows of some ids were enqueued, by their pos.
func (l *Log) CreatedAt(ctx context.Context, ids [][16]byte) (map[int64]time.Time, error) {
	times := make(map[int64]time.Time, len(ids))
	return times, l.lookUp(ctx, ids, func(ctx context.Context, part [][16]byte) error {
		rows, err := l.tables.Lookup(ctx, dialect.DoneTable, dialect.Filter{IDs: part})
		for i := range rows {
			times[rows[i].Pos] = time.UnixMicro(rows[i].Created)
		}
		return err
	})
}

// merge joins two rows of one message. The first may be zero.
func merge(a, b dialect.Parked) dialect.Parked {
	if a.State == "" {
		return b
	}
	bWins := a.Pos < b.Pos
	if a.State != b.State {
		bWins = b.State == dialect.Published
	}
	if bWins {
		a, b = b, a
	}
	if b.Seq != 0 {
		a.Seq = min(a.Seq, b.Seq)
	}
	return a
}

// WithHeaders returns the entries that have all the headers, which an erased one has not. It reuses the page.
func (l *Log) WithHeaders(ctx context.Context, page []Entry, headers map[string]string) ([]Entry, error) {
	if len(headers) == 0 || len(page) == 0 {
		return page, nil
	}
	ids := make([][16]byte, len(page))
	for i := range page {
		ids[i] = page[i].ID
	}
	tables := []dialect.Table{dialect.DoneTable}
	if page[0].Pos == 0 {
		tables = []dialect.Table{dialect.ReadyTable, dialect.ParkedTable, dialect.DoneTable}
	}
	has := make(map[[16]byte]bool)
	for _, table := range tables {
		err := l.lookUp(ctx, ids, func(ctx context.Context, part [][16]byte) error {
			rows, err := l.tables.Checking(headers).Lookup(ctx, table, dialect.Filter{IDs: part})
			for i := range rows {
				has[rows[i].ID] = has[rows[i].ID] || rows[i].HasHeaders
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(page, func(e Entry) bool { return !has[e.ID] }), nil
}
