package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Roster = (*store)(nil)

// Announce skips expired rows that are locked.
func (s *store) Announce(ctx context.Context, db dialect.DB, owner string, ttl time.Duration) error {
	err := upsert(ctx, db, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.announce, []byte(owner), sqlstore.Micros(ttl), sqlstore.Micros(ttl)); err != nil {
			return err
		}
		return sqlstore.ExecEach(ctx, tx, s.sql.withdraw, s.sql.expiredRelays)
	})
	return deniedAsMissing(err)
}

func (s *store) Withdraw(ctx context.Context, db dialect.DB, owner string) error {
	return deniedAsMissing(write(ctx, db, func(tx *sql.Tx) error { return sqlstore.Exec(ctx, tx, s.sql.withdraw, []byte(owner)) }))
}

// Relays lists the rows that have not expired.
func (s *store) Relays(ctx context.Context, db dialect.DB) (list []dialect.RelayState, err error) {
	list, err = sqlstore.List(ctx, db, read, sqlstore.RelayColumns, s.sql.relays)
	return list, deniedAsMissing(err)
}

// deniedAsMissing treats a denied table as missing. The server gives a user without the
// grant the same answer whether or not the table exists.
func deniedAsMissing(err error) error {
	if isDenied(err) {
		return classError{err, dialect.Missing}
	}
	return err
}
