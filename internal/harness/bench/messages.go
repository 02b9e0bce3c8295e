package bench

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
)

const (
	keys        = 1000
	small       = 200     // payload size in bytes
	large       = 8 << 10 // payload size in bytes
	topic       = "orders"
	kind        = "order.placed"
	contentType = "application/json"
	headers     = "{}"
)

// source generates the same messages for the outbox and for the baseline.
type source struct {
	random *rand.Rand
	noise  []byte
	size   int
}

func (r *run) source(stream uint64, size int) *source {
	s := &source{random: rand.New(rand.NewPCG(r.opts.Seed, stream)), size: size}
	// Use random letters, so compression gives no advantage.
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	s.noise = make([]byte, max(64<<10, 2*size))
	for i := range s.noise {
		s.noise[i] = letters[s.random.IntN(len(letters))]
	}
	return s
}

func (s *source) next(n int) ([]outbox.Message, error) {
	messages := make([]outbox.Message, n)
	for i := range messages {
		id, err := uuid.NewV7()
		if err != nil {
			return nil, err
		}
		at := s.random.IntN(len(s.noise) - s.size + 1)
		messages[i] = outbox.Message{
			ID: id, Topic: topic, Key: fmt.Sprintf("order-%d", s.random.IntN(keys)), Type: kind, Payload: s.noise[at : at+s.size],
		}
	}
	return messages, nil
}

// inserter writes messages in a transaction, through the outbox or with hand-written SQL.
type inserter func(ctx context.Context, tx *sql.Tx, messages []outbox.Message) error

// enqueueIn inserts through the outbox.
func enqueueIn(o *outbox.Outbox) inserter {
	return func(ctx context.Context, tx *sql.Tx, messages []outbox.Message) error {
		_, err := o.Enqueue(ctx, tx, messages...)
		return err
	}
}

// enqueueKeyed is enqueueIn with one key for all messages.
func enqueueKeyed(o *outbox.Outbox, key string) inserter {
	return func(ctx context.Context, tx *sql.Tx, messages []outbox.Message) error {
		for i := range messages {
			messages[i].Key = key
		}
		return enqueueIn(o)(ctx, tx, messages)
	}
}

// insertIn inserts the same columns with hand-written SQL.
func (r *run) insertIn(t tables) inserter {
	statements := make(map[int]string)
	var mu sync.Mutex
	return func(ctx context.Context, tx *sql.Tx, messages []outbox.Message) error {
		mu.Lock()
		query, ok := statements[len(messages)]
		if !ok {
			query = t.expand(r.base.Insert(len(messages)))
			statements[len(messages)] = query
		}
		mu.Unlock()
		args := make([]any, 0, 7*len(messages))
		for i := range messages {
			m := &messages[i]
			args = append(args, r.base.MessageID(m.ID), m.Topic, m.Key, m.Type, contentType, headers, m.Payload)
		}
		_, err := tx.ExecContext(ctx, query, args...)
		return err
	}
}

const (
	fillBatch   = 500
	fillWriters = 4
)

// fillAtOnce enqueues n messages in one transaction and returns when it began to
// commit.
func (r *run) fillAtOnce(ctx context.Context, o *outbox.Outbox, n int) (committing time.Time, err error) {
	src := r.source(0, small)
	err = r.inTx(ctx, o.DB(), func(tx *sql.Tx) error {
		for left := n; left > 0; {
			messages, err := src.next(min(left, fillBatch))
			if err != nil {
				return err
			}
			if _, err := o.Enqueue(ctx, tx, messages...); err != nil {
				return fmt.Errorf("fill: %w", err)
			}
			left -= len(messages)
		}
		committing = time.Now()
		return nil
	})
	o.Wake() //nolint:contextcheck // a wake-up has no context
	return committing, err
}

// fill writes n messages with payloads of size.
func (r *run) fill(ctx context.Context, insert inserter, n, size int) error {
	writers := fillWriters
	if r.base.OneWriter {
		writers = 1
	}
	return together(ctx, writers, func(ctx context.Context, w int) error {
		share := n / writers
		if w == 0 {
			share += n % writers
		}
		src := r.source(uint64(w), size) //nolint:gosec // a small number
		for share > 0 && ctx.Err() == nil {
			messages, err := src.next(min(share, fillBatch))
			if err == nil {
				err = r.inTx(ctx, r.db, func(tx *sql.Tx) error { return insert(ctx, tx, messages) })
			}
			if err != nil {
				return fmt.Errorf("fill: %w", err)
			}
			share -= len(messages)
		}
		return nil
	})
}

// inTx runs f in a transaction. It retries conflicts after a random pause, so the same
// transactions do not collide again.
func (r *run) inTx(ctx context.Context, db *sql.DB, f func(tx *sql.Tx) error) error {
	for try := 1; ; try++ {
		err := once(ctx, db, f)
		if err == nil || try == maxTries || ctx.Err() != nil || r.target.Dialect.Classify(err) != dialect.Conflict {
			return err
		}
		backoff.Sleep(ctx, rand.N(time.Duration(try)*time.Millisecond))
	}
}

const maxTries = 20

func once(ctx context.Context, db *sql.DB, f func(tx *sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after a commit it does nothing
	if err := f(tx); err != nil {
		return err
	}
	return tx.Commit()
}
