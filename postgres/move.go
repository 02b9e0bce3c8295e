package postgres

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlmove"
)

// The settings of a move's transactions.
const (
	// Reads follow an index, because a table that was just filled has no statistics. They fail
	// if row security would hide anything.
	moveReadSQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('jit', 'off', true), set_config('row_security', 'off', true), set_config('lock_timeout', '1s', true),
    set_config('idle_in_transaction_session_timeout', '60s', true)`
	// Commits are synchronous, because the move's next step in the other database relies on them.
	moveWriteSQL = `SELECT set_config('outbox.move', 'on', true), set_config('synchronous_commit', 'on', true),
    set_config('lock_timeout', '1s', true), set_config('idle_in_transaction_session_timeout', '60s', true)`
	// Citus allows triggers only on request. These read no table, so they are safe there.
	moveAlterSQL = moveWriteSQL + `, set_config('citus.enable_unsafe_triggers', 'on', true)`
)

// Move implements [dialect.Mover]. The trigger that blocks writes during a move checks a session setting, so the
// writing user needs no privilege on the move's table.
func (s *store) Move(db dialect.DB) dialect.Move {
	untrigger := func(t sqlmove.Trigger) string { return "DROP TRIGGER IF EXISTS " + t.Name + " ON " + t.Table }
	base := s.SQL()
	base.Read, base.Write = s.moveTx(moveReadSQL), s.moveTx(moveWriteSQL)
	base.Expand, base.Micros = s.name, moveMicros
	base.Now = "(SELECT " + base.Now + ")" // Citus refuses a bare call inside a CASE
	return sqlmove.New(db, sqlmove.Engine{
		SQL: base, Classify: engine{}.Classify, Tables: s.tables, Alter: s.moveTx(moveAlterSQL),

		Create: []string{
			`CREATE TABLE {object:move} (one integer PRIMARY KEY, mover bigint NOT NULL, pass integer NOT NULL, state bytea)`,
			strings.ReplaceAll(makePrivate(sqlstore.Object(s.tables, quote, "move")), "{", `\x7b`), // a name may look like a placeholder
			`CREATE OR REPLACE FUNCTION {object:move_refuse}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE USING MESSAGE = TG_ARGV[0]; END'`,
		},
		Drop: []string{`DROP FUNCTION {object:move_refuse}()`, `DROP TABLE {object:move}`},
		Trigger: func(t sqlmove.Trigger) []string {
			// Citus puts no trigger on a shard if it includes TRUNCATE. The move's first read has detected the variant.
			v := s.detected.Load()
			citus := v != nil && v.citus
			if t.Event == "DELETE" && !citus {
				t.Event += " OR TRUNCATE"
			}
			return []string{untrigger(t), "CREATE TRIGGER " + t.Name + " BEFORE " + t.Event + " ON " + t.Table +
				" WHEN (" + t.Armed + " AND current_setting('outbox.move', true) IS DISTINCT FROM 'on')" +
				" EXECUTE FUNCTION {object:move_refuse}('" + t.Text + "')"}
		},
		Untrigger: untrigger,

		Never:   "timestamptz '2200-01-01 00:00:00+00'",
		AnyLane: "t.lane = ANY (ARRAY(SELECT lane FROM {lane}))",
		Value:   moveValue, Arg: sqlmove.TextAsString, Rows: 50,
		Insert: func(into string, rows []string, _ bool) string {
			return into + " OVERRIDING SYSTEM VALUE VALUES " + strings.Join(rows, ", ")
		},

		LastSeq: func(ctx context.Context) (last int64, err error) {
			var sequence string
			_, err = query1(ctx, db, []any{&sequence}, "SELECT pg_get_serial_sequence($1::text, 'seq')", s.name("{ready}"))
			if err == nil {
				_, err = query1(ctx, db, []any{&last}, lastValueSQL+sequence)
			}
			return last, err
		},
		SetSeq: func(ctx context.Context, tx *sql.Tx, last int64) error {
			return run(ctx, tx, "SELECT setval(pg_get_serial_sequence($1::text, 'seq'), $2::bigint) WHERE $2::bigint > 0", s.name("{ready}"), last)
		},
		Check: func(c sqlmove.Column, r *dialect.Record) error {
			if b := c.Bytes(r); c.Kind == sqlmove.Text && (!utf8.Valid(b) || bytes.IndexByte(b, 0) >= 0) {
				return errors.New("is not UTF-8 without NUL")
			}
			return nil
		},
	})
}

func (s *store) moveTx(settings string) sqlstore.Reader {
	return func(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
		_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
			if err := s.set(ctx, tx, settings); err != nil {
				return false, err
			}
			if err := s.confine(ctx, tx); err != nil {
				return false, err
			}
			return true, do(tx)
		})
		return err
	}
}

// moveMicros and moveValue convert seconds and microseconds separately. Together they would
// exceed the precision of a float for distant times.
func moveMicros(time string) string {
	time += " AT TIME ZONE 'UTC'"
	return "date_part('epoch', date_trunc('minute', " + time + "))::bigint * 1000000 + date_part('microseconds', " + time + ")::bigint"
}

func moveValue(c sqlmove.Column, mark string) string {
	switch c.Kind {
	case sqlmove.Number:
		return mark + "::bigint"
	case sqlmove.Flag:
		return mark + "::bigint = 1"
	case sqlmove.Time:
		return "to_timestamp(" + mark + "::bigint / 1000000) + " + mark + "::bigint % 1000000 * interval '1 microsecond'"
	case sqlmove.ID:
		return "encode(" + mark + "::bytea, 'hex')::uuid"
	case sqlmove.Bytes:
		return mark + "::bytea"
	default:
		return mark + "::text"
	}
}

// moved reports whether the outbox has taken part in a move. The savepoint keeps tx usable if the table is missing.
func (s *store) moved(ctx context.Context, tx *sql.Tx) (bool, error) {
	if err := cmp.Or(run(ctx, tx, "SAVEPOINT moved"), s.confine(ctx, tx)); err != nil {
		return false, err
	}
	found, err := sqlmove.HasState(ctx, tx, sqlstore.Object(s.tables, quote, "move"), func(err error) bool { return engine{}.Classify(err) == dialect.Missing })
	return found, cmp.Or(err, run(ctx, tx, "ROLLBACK TO moved"))
}
