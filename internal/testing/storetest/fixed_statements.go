package storetest

import (
	"context"
	"database/sql"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
)

// testFixedStatements checks that no value gets into the text of a statement in a user's transaction.
func testFixedStatements(f *Fixture) {
	box := f.Box(f.DB)
	var seen statementSet
	c := f.Consumer(box, consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
	c.Ignore("followed")
	consumer.HandleWith(c, seen.begin, Counted, func(ctx context.Context, plain *sql.Tx, n int) error {
		tx := notingTx{plain, &seen}
		ready := outbox.Message{Topic: Random(), Type: "followed", Key: Random(), Payload: []byte(Random())}
		delayed := ready
		delayed.Delay = time.Duration(n) * time.Hour
		ids, err := box.Enqueue(ctx, tx, ready, delayed)
		if err != nil {
			return err
		}
		_, err = box.Cancel(ctx, tx, ids[1])
		return err
	})
	f.Receive(c, Random(), 1, 2, 3, 4)
	f.OK(c.Run(f.Context()))
	f.Is("there were statements", len(seen.takeNew()) > 0, true)

	f.Receive(c, Random(), 5, 6, 7, 8)
	f.OK(c.Run(f.Context()))
	f.Is("new statements", seen.takeNew(), "[]")
	f.Is("dead messages", f.DeadReasons(c), "[]")
}

// A statementSet holds the distinct statements of its transactions. GORM with PrepareStmt keeps each of those.
type statementSet struct {
	mu    sync.Mutex
	known map[string]bool
	added []string
}

// begin is a [consumer.Begin].
func (s *statementSet) begin(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (*sql.Tx, outbox.Tx, error) {
	tx, err := db.BeginTx(ctx, opts)
	return tx, notingTx{tx, s}, err
}

func (s *statementSet) note(statement string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = make(map[string]bool)
	}
	if !s.known[statement] {
		s.known[statement] = true
		s.added = append(s.added, statement)
	}
}

// takeNew returns the statements that were first seen since its last call.
func (s *statementSet) takeNew() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	added := s.added
	s.added = nil
	return added
}

type notingTx struct {
	*sql.Tx
	seen *statementSet
}

// ExecContext implements [outbox.Tx].
func (t notingTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	t.seen.note(query)
	return t.Tx.ExecContext(ctx, query, args...)
}

// QueryContext is like that of [sql.Tx].
func (t notingTx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	t.seen.note(query)
	return t.Tx.QueryContext(ctx, query, args...)
}

// QueryRowContext is like that of [sql.Tx].
func (t notingTx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	t.seen.note(query)
	return t.Tx.QueryRowContext(ctx, query, args...)
}
