package sqlmove

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Move implements [dialect.Move].
type Move struct {
	e     Engine
	db    dialect.DB
	token int64
}

// New returns a handle on the outbox in db.
func New(db dialect.DB, e Engine) *Move { return &Move{e: e, db: db, token: rand.Int64() | 1} }

var number = Column{Kind: Number}

// get reads one row in a transaction of its own.
func (m *Move) get(ctx context.Context, s statement, into ...any) error {
	return m.e.Read(ctx, m.db, func(tx *sql.Tx) error { return m.e.scan(ctx, tx, s, into...) })
}

// state returns the stored state, and reports whether the table and its row exist.
func (m *Move) state(ctx context.Context) (state []byte, table, row bool, err error) {
	err = m.get(ctx, statement{text: "SELECT one, state FROM {object:move}"}, &row, &state)
	if m.e.Classify(err) == dialect.Missing {
		return nil, false, false, nil
	}
	return state, err == nil, row, err
}

// State implements [dialect.Move].
func (m *Move) State(ctx context.Context) ([]byte, error) {
	state, _, _, err := m.state(ctx)
	return state, err
}

// HasState reports whether a move has stored its state in the table with that quoted name. The function absent
// recognizes the error for a table that does not exist or is not ours.
func HasState(ctx context.Context, tx *sql.Tx, table string, absent func(error) bool) (bool, error) {
	rows, err := sqlstore.Query(ctx, tx, sqlstore.One[int], "SELECT one FROM "+table+" WHERE state IS NOT NULL")
	if err != nil && absent(err) {
		return false, nil
	}
	return len(rows) > 0, err
}

// Claim implements [dialect.Move]. Its update waits until any write by the previous mover has ended.
func (m *Move) Claim(ctx context.Context) error {
	_, table, row, err := m.state(ctx)
	if err != nil {
		return err
	}
	if !table {
		if err := m.e.Alter(ctx, m.db, func(tx *sql.Tx) error { return m.e.exec(ctx, tx, plain(m.e.Create...)...) }); err != nil {
			_, table, _, _ = m.state(ctx)
			if !table && m.get(ctx, statement{text: "SELECT 1 FROM {object:move} WHERE 1 = 0"}) == nil {
				return fmt.Errorf("%w: the table %s is not ours, and a move needs its name: rename it", err, m.e.expand("{object:move}"))
			}
			return err
		}
	}
	var s statement
	token := m.e.bind(&s, number, m.token)
	s.text = "UPDATE {object:move} SET mover = " + token + " WHERE one = 1"
	if !row {
		s.text = "INSERT INTO {object:move} (one, pass, mover) VALUES (1, 0, " + token + ")"
	}
	return m.e.Write(ctx, m.db, func(tx *sql.Tx) error { return m.e.exec(ctx, tx, s) })
}

// Drop implements [dialect.Move].
func (m *Move) Drop(ctx context.Context) error {
	if _, table, _, err := m.state(ctx); !table {
		return err
	}
	return m.e.Alter(ctx, m.db, func(tx *sql.Tx) error { return m.e.exec(ctx, tx, plain(m.e.Drop...)...) })
}

// claimed locks the move's row and then runs the statements, unless the claim is lost.
func (m *Move) claimed(ctx context.Context, tx *sql.Tx, list ...statement) error {
	if err := m.e.exec(ctx, tx, statement{text: "UPDATE {object:move} SET pass = 0 WHERE one = 1"}); err != nil {
		return err
	}
	var token int64
	if err := m.e.scan(ctx, tx, statement{text: "SELECT mover FROM {object:move}"}, &token); err != nil {
		return err
	}
	if token != m.token {
		return dialect.ErrTakenOver
	}
	return m.e.exec(ctx, tx, list...)
}

func (m *Move) write(ctx context.Context, list ...statement) error {
	return m.e.Write(ctx, m.db, func(tx *sql.Tx) error { return m.claimed(ctx, tx, list...) })
}

func (m *Move) alter(ctx context.Context, texts ...string) error {
	return m.e.Alter(ctx, m.db, func(tx *sql.Tx) error { return m.claimed(ctx, tx, plain(texts...)...) })
}

// LastSeq implements [dialect.Move].
func (m *Move) LastSeq(ctx context.Context) (int64, error) { return m.e.LastSeq(ctx) }

// AllowSeq implements [dialect.Move].
func (m *Move) AllowSeq(ctx context.Context) error { return m.alter(ctx, m.e.AllowSeq...) }

// SetSeq implements [dialect.Move].
func (m *Move) SetSeq(ctx context.Context, last int64) error {
	return m.e.Alter(ctx, m.db, func(tx *sql.Tx) error {
		if err := m.claimed(ctx, tx); err != nil {
			return err
		}
		return m.e.SetSeq(ctx, tx, last)
	})
}
