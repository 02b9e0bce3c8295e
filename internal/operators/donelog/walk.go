package donelog

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// A Span is the part of the log that was settled from Since on, and before Until. Zero is no bound.
type Span struct{ Since, Until int64 }

func (s Span) has(at int64) bool { return at >= s.Since && (s.Until == 0 || at < s.Until) }

// Walk passes the span's entries to visit, a page at a time and in no order. They include discarded messages. A message that
// was published again by a replay comes once. The function visit may keep a page.
func (l *Log) Walk(ctx context.Context, span Span, visit func([]Entry) error) error {
	first := int64(math.MaxInt64)
	err := l.walk(ctx, span, span, func(e *Entry) bool {
		first = min(first, e.Pos)
		return true
	}, visit)
	if err != nil || span.Since == 0 {
		return err
	}
	// Rows that came later have an earlier time if the clock was set back. It may have gone back before the span's first row.
	var last Entry
	before := Span{Until: span.Since}
	err = l.read(ctx, func(ctx context.Context) (err error) {
		if last, err = l.tables.LastBefore(ctx, span.Since); err != nil || last.Pos == 0 {
			return err
		}
		earliest, err := l.tables.EarliestAfter(ctx, min(first, last.Pos))
		before.Since = earliest.V
		return err
	})
	if err != nil || before.Since == 0 || before.Since >= span.Since {
		return err
	}
	return l.walk(ctx, before, span, func(e *Entry) bool {
		return e.Pos > first || e.Pos > last.Pos && e.At < last.At-mixed.Microseconds()
	}, visit)
}

// mixed is how far concurrent settles may mix the order of times and of pos.
const mixed = time.Minute

// walk visits the rows of a part of the span that keep accepts.
func (l *Log) walk(ctx context.Context, part, span Span, keep func(*Entry) bool, visit func([]Entry) error) error {
	at := dialect.Cursor{DoneAt: part.Since, Until: part.Until}
	return pages(ctx, l, func(ctx context.Context, n int) ([]Entry, error) { return l.tables.Log(ctx, at, n) }, func(page []Entry) error {
		at.DoneAt, at.Pos = page[len(page)-1].At, page[len(page)-1].Pos
		page, err := l.placeReplays(ctx, slices.DeleteFunc(page, func(e Entry) bool { return !keep(&e) }), span)
		if err != nil || len(page) == 0 {
			return err
		}
		return visit(page)
	})
}

// Waiting passes the messages to visit that are ready or parked, except scheduled ones. A consumer may have some of them already.
//
// Messages move from ready to parked to done. So Waiting and then [Log.Walk] miss none, but may both have one.
func (l *Log) Waiting(ctx context.Context, visit func([]Entry) error) error {
	return l.backlog(ctx, func(rows []sqlrepair.Row) error {
		var page []Entry
		for i := range rows {
			if r := &rows[i]; r.State != dialect.Scheduled {
				page = append(page, Entry{ID: r.ID, Lane: r.Lane, Replay: r.Replay, Seq: r.Seq, Revision: r.Revision, Topic: r.Topic, Type: r.Type, Key: r.Key, At: r.Created})
			}
		}
		page, err := l.placeReplays(ctx, page, Span{})
		if err != nil || len(page) == 0 {
			return err
		}
		return visit(page)
	})
}

// Backlog passes the ready and then the parked rows of any outbox to visit, in pages of a size.
func Backlog(ctx context.Context, e *engine.Engine, tables *sqlrepair.Tables, page int, visit func([]sqlrepair.Row) error) error {
	return (&Log{Page: page, engine: e, tables: tables}).backlog(ctx, visit)
}

func (l *Log) backlog(ctx context.Context, visitRows func([]sqlrepair.Row) error) error {
	var after int64
	var heads []sqlrepair.Head
	err := l.read(ctx, func(ctx context.Context) (err error) {
		heads, err = l.tables.Heads(ctx)
		return err
	})
	for i := 0; i < len(heads) && err == nil; i++ {
		after = heads[i].Seq - 1
		err = pages(ctx, l, func(ctx context.Context, n int) ([]sqlrepair.Row, error) {
			return l.tables.Ready(ctx, dialect.Filter{}, heads[i].Lane, after, n)
		}, func(rows []sqlrepair.Row) error {
			after = rows[len(rows)-1].Seq
			return visitRows(rows)
		})
	}
	if err != nil {
		return err
	}
	after = 0
	return pages(ctx, l, func(ctx context.Context, n int) ([]sqlrepair.Row, error) {
		return l.tables.Parked(ctx, dialect.Filter{}, after, n)
	}, func(rows []sqlrepair.Row) error {
		after = rows[len(rows)-1].Pos
		return visitRows(rows)
	})
}

// pages passes what read returns to visit, until a page is short.
func pages[T any](ctx context.Context, l *Log, read func(ctx context.Context, n int) ([]T, error), visit func([]T) error) error {
	for {
		var page []T
		full := false
		err := l.sized(ctx, &l.reads, l.Page, func(ctx context.Context, n int) (err error) {
			page, err = read(ctx, n)
			full = len(page) == n
			return err
		})
		if err != nil || len(page) == 0 {
			return err
		}
		if err := visit(page); err != nil || !full {
			return err
		}
	}
}

// placeReplays gives each replay the place of its original. If that is purged, it was before all that remains. A published
// replay is dropped if the span has an earlier publication of its id.
func (l *Log) placeReplays(ctx context.Context, page []Entry, span Span) ([]Entry, error) {
	var ids [][16]byte
	for i := range page {
		if page[i].Replay > 0 {
			ids = append(ids, page[i].ID)
		}
	}
	if len(ids) == 0 {
		return page, nil
	}
	history, err := l.history(ctx, ids)
	kept := page[:0]
	for _, e := range page {
		repeats := false
		if e.Replay > 0 {
			place := e.Seq - math.MaxInt64/2
			for _, old := range history[e.ID] {
				if old.Replay == 0 {
					place = cmp.Or(old.Seq, e.Seq) // one that was discarded while scheduled has no place
				}
				repeats = repeats || e.Published && old.Published && old.Replay < e.Replay && span.has(old.At)
			}
			e.Seq = place
		}
		if !repeats {
			kept = append(kept, e)
		}
	}
	return kept, err
}

// LastPublished returns the highest pos and the latest time of each id's publications.
func (l *Log) LastPublished(ctx context.Context, ids [][16]byte) (map[[16]byte]Place, error) {
	history, err := l.history(ctx, ids)
	last := make(map[[16]byte]Place, len(history))
	for id, rows := range history {
		for i := range rows {
			if rows[i].Published {
				last[id] = Place{Pos: max(last[id].Pos, rows[i].Pos), At: max(last[id].At, rows[i].At)}
			}
		}
	}
	return last, err
}

// history returns the done rows of some ids.
func (l *Log) history(ctx context.Context, ids [][16]byte) (map[[16]byte][]Entry, error) {
	history := make(map[[16]byte][]Entry)
	return history, l.lookUp(ctx, ids, func(ctx context.Context, part [][16]byte) error {
		rows, err := l.tables.LogOf(ctx, part)
		for i := 0; i < len(rows) && err == nil; i++ {
			history[rows[i].ID] = append(history[rows[i].ID], rows[i])
		}
		return err
	})
}
