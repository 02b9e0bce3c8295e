package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlmove"
)

// Move implements [dialect.Mover]. The fence checks a user variable, because a trigger that read
// the move's table would lock its row.
func (s *store) Move(db dialect.DB) dialect.Move {
	base := s.SQL()
	base.Expand, base.Write = s.moveNames, passFence
	return sqlmove.New(db, sqlmove.Engine{
		SQL: base, Classify: engine{}.Classify, Tables: s.tables,
		// DDL commits implicitly, so only the migration lock keeps two movers' DDL from interleaving.
		Alter: func(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
			err := s.alter(ctx, db, 1, migrateWait, s.inSchema(ctx, do))
			if hasNumber(err, 1419) { // ER_BINLOG_CREATE_ROUTINE_NEED_SUPER
				return fmt.Errorf("%w: the fence consists of triggers, so set that variable or use an administrator's account", err)
			}
			return err
		},

		Create: []string{`CREATE TABLE {object:move} (one INT NOT NULL PRIMARY KEY, mover BIGINT NOT NULL, pass INT NOT NULL, state LONGBLOB) ENGINE = InnoDB`},
		Drop:   []string{`DROP TABLE {object:move}`},
		Trigger: func(t sqlmove.Trigger) []string {
			return []string{"CREATE TRIGGER " + t.Name + " BEFORE " + t.Event + " ON " + t.Table + " FOR EACH ROW BEGIN" +
				" IF " + t.Armed + " AND @outbox_move IS NULL THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '" + t.Text + "'; END IF; END"}
		},
		Untrigger: func(t sqlmove.Trigger) string { return "DROP TRIGGER IF EXISTS " + t.Qualified },
		Needless:  func(err error) bool { return hasNumber(err, 1359) }, // ER_TRG_ALREADY_EXISTS

		Never: "TIMESTAMP'2200-01-01 00:00:00'", Rows: 100,
		// Set this column explicitly. The move's trigger would make its default wrong; see failSQL.
		Scheduled: "scheduled",
		// For the rest of one settle, old statistics could choose the index on pos, which reads all later rows.
		Hints: map[dialect.Table]string{dialect.DoneTable: repairHint(dialect.DoneTable, false)},

		LastSeq: func(ctx context.Context) (last int64, err error) {
			err = read(ctx, db, func(tx *sql.Tx) error {
				create, err := s.definition(ctx, tx)
				last = nextSeq(create) - 1
				return err
			})
			return last, err
		},
		SetSeq: func(ctx context.Context, tx *sql.Tx, last int64) error {
			return sqlstore.Exec(ctx, tx, fmt.Sprintf("ALTER TABLE %s AUTO_INCREMENT = %d", s.name("{ready}"), last+1))
		},
		Check:  sqlmove.CheckLimits,
		MaxRow: "SELECT @@max_allowed_packet - 16384", MaxRowName: "max_allowed_packet",
	})
}

// passFence runs do in a transaction that may write despite the move's fence. The transaction outlives ctx, so that the
// session never returns to the pool with the bypass variable set.
func passFence(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
	lasting := context.WithoutCancel(ctx)
	_, err := transact(lasting, db, func(tx *sql.Tx) (bool, error) {
		err := sqlstore.Exec(ctx, tx, "SET @outbox_move = 1")
		if err == nil {
			err = do(tx)
		}
		reset, cancel := context.WithTimeout(lasting, 30*time.Second)
		defer cancel()
		return true, cmp.Or(err, sqlstore.Exec(reset, tx, "SET @outbox_move = NULL"))
	})
	return err
}

// moved reports whether the outbox has taken part in a move.
func (s *store) moved(ctx context.Context, tx *sql.Tx) (bool, error) {
	return sqlmove.HasState(ctx, tx, s.object("move"), isMissing)
}
