package bench

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
)

// loop is the hand-written relay: lock, publish, mark, in one transaction.
type loop struct {
	r       *run
	db      *sql.DB
	query   string
	batch   int
	mark    func(ids []int64) (string, []any)
	tables  tables
	publish func(payload []byte) // nil discards
	pause   time.Duration        // how long follow sleeps when it has caught up
	marked  func(total int64)    // if set, receives the number of messages that follow has marked
}

// loopPause is how long the loop sleeps when it found nothing.
const loopPause = 100 * time.Millisecond

func (r *run) loop(db *sql.DB, t tables, batch int, mark func([]int64) (string, []any)) *loop {
	return &loop{r: r, db: db, query: t.expand(r.base.Select(batch)), batch: batch, mark: mark, tables: t, pause: loopPause}
}

// turn runs one transaction and returns the number of its messages.
func (l *loop) turn(ctx context.Context) (n int, err error) {
	err = l.r.inTx(ctx, l.db, func(tx *sql.Tx) error {
		ids, payloads, err := l.read(ctx, tx)
		n = len(ids)
		if err != nil || n == 0 {
			return err
		}
		if l.publish != nil {
			for _, p := range payloads {
				l.publish(p)
			}
		}
		query, args := l.mark(ids)
		_, err = tx.ExecContext(ctx, l.tables.expand(query), args...)
		return err
	})
	return n, err
}

func (l *loop) read(ctx context.Context, tx *sql.Tx) (ids []int64, payloads [][]byte, err error) {
	rows, err := tx.QueryContext(ctx, l.query)
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var (
			id                                    int64
			topic, kind, contentType, headersText string
			key                                   sql.NullString
			message, body                         []byte
			created                               any
		)
		if err := rows.Scan(&id, &message, &topic, &key, &kind, &contentType, &headersText, &body, &created); err != nil {
			return nil, nil, err
		}
		ids, payloads = append(ids, id), append(payloads, body)
	}
	return ids, payloads, rows.Err()
}

// drain removes n messages with concurrent loops and returns the time taken.
func (l *loop) drain(ctx context.Context, n, loops int) (time.Duration, error) {
	var moved atomic.Int64
	began := time.Now()
	err := together(ctx, loops, func(ctx context.Context, _ int) error {
		for moved.Load() < int64(n) && ctx.Err() == nil {
			k, err := l.turn(ctx)
			if err != nil {
				return err
			}
			if k == 0 {
				time.Sleep(time.Millisecond) // other loops have locked the remaining rows
			}
			moved.Add(int64(k))
		}
		return nil
	})
	return time.Since(began), err
}

// start runs follow until stop is called.
func (l *loop) start(ctx context.Context) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- l.follow(ctx) }()
	return func() error { cancel(); return <-ended }
}

// follow publishes new messages until ctx ends.
func (l *loop) follow(ctx context.Context) error {
	var total int64
	for {
		n, err := l.turn(ctx)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // it was told to stop
		}
		if err != nil && l.r.target.Dialect.Classify(err) != dialect.Conflict {
			return err
		}
		if err == nil && l.marked != nil {
			total += int64(n)
			l.marked(total)
		}
		if n != l.batch && !backoff.Sleep(ctx, l.pause) {
			return nil
		}
	}
}
