package sqlite

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/sqlite/internal/astx"
	"github.com/outbox-suite/outbox/sqlite/internal/code"
)

// read runs f on one snapshot, without a lock. In a shared cache, read_uncommitted would show
// messages that may yet roll back, so read turns it off meanwhile.
func (s *store) read(ctx context.Context, db dialect.DB, f func(tx *sql.Tx) error) error {
	err := snapshot(ctx, db, func(tx *sql.Tx) error {
		var dirty bool
		if err := tx.QueryRowContext(ctx, "PRAGMA read_uncommitted").Scan(&dirty); err != nil {
			return err
		}
		if dirty {
			if _, err := tx.ExecContext(ctx, "PRAGMA read_uncommitted = 0"); err != nil {
				return err
			}
			defer func() { _, _ = tx.ExecContext(ctx, "PRAGMA read_uncommitted = 1") }() // if this fails, the setting stays off, which is safe
		}
		return f(tx)
	})
	return ended(ctx, err)
}

// snapshot runs f in a deferred transaction, whatever the pool's _txlock says.
//
// mattn's driver ignores ReadOnly and takes the write lock. A wrapper may hide that driver, so snapshot
// sends its own BEGIN to all but modernc's.
func snapshot(ctx context.Context, db dialect.DB, f func(tx *sql.Tx) error) error {
	conn, release, err := sqlstore.Pin(ctx, db)
	if err != nil {
		return err
	}
	defer release()
	switch {
	case conn == nil: // a custom DB begins in its own way
		return readOnly(ctx, db, f)
	case isModernc(conn):
		return readOnly(ctx, conn, f)
	}
	lasting := context.WithoutCancel(ctx) // an interrupt could leave the transaction open
	_, err = conn.ExecContext(lasting, "BEGIN DEFERRED")
	if resultCode(err) == code.Error { // a wrapper for tests may keep everything in one transaction
		return readOnly(lasting, conn, f)
	}
	defer rollbackOn(ctx, conn)
	if err != nil {
		return err
	}
	return astx.Run(ctx, conn, f)
}

// readOnly runs f in the driver's own read-only transaction.
func readOnly(ctx context.Context, db dialect.DB, f func(tx *sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
	if err != nil {
		return err
	}
	defer rollback(tx)
	return f(tx)
}
