package citus_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/citus"
)

// enqueue commits one message of a fixed key, and locks nothing else.
func enqueue(ctx context.Context, db *sql.DB, box *outbox.Outbox, topic string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := box.Enqueue(ctx, tx, outbox.Message{Topic: topic, Type: "t", Key: "k"}); err != nil {
		return err
	}
	return tx.Commit()
}

func TestLateSecondPhaseIsNotOvertaken(t *testing.T) {
	r := newRig(t, citus.Start(t, 1))
	r.allowLateCommits()
	tenants := r.newTenants(2)
	box, neighbor := tenants[0].box, tenants[1].box
	r.commitLate(r.open(r.Workers[0].DSN), func(ctx context.Context, db *sql.DB) error { return enqueue(ctx, db, box, "first") })
	r.ok(enqueue(t.Context(), r.db, box, "second"))
	r.ok(enqueue(t.Context(), r.db, neighbor, "other"))
	lane := r.number(r.db, "SELECT lane FROM tenant_0.outbox")
	reads := map[string]func(dialect.Store) ([]dialect.Row, error){
		"Ready": func(s dialect.Store) ([]dialect.Row, error) {
			return s.Ready(t.Context(), r.db, lane, 0, dialect.Limit{Rows: 10})
		},
		"ReadRound": func(s dialect.Store) ([]dialect.Row, error) {
			rows, _, err := s.(dialect.Rounder).ReadRound(t.Context(), r.db, dialect.Round{Lanes: []int{lane, lane ^ 1}, Rows: 10, Bytes: 1 << 20})
			return rows, err
		},
	}
	for name, read := range reads {
		if rows, err := read(box.Store()); len(rows) > 0 || box.Dialect().Classify(err) != dialect.Transient {
			t.Errorf("%s before the recovery: %d rows, %v; want a transient error", name, len(rows), err)
		}
		if rows, err := read(neighbor.Store()); len(rows) != 1 {
			t.Errorf("%s of another tenant: %d rows, %v; want 1", name, len(rows), err)
		}
	}
	r.exec("SELECT recover_prepared_transactions()")
	for name, read := range reads {
		if rows, err := read(box.Store()); len(rows) != 2 || rows[0].Topic != "first" {
			t.Errorf("%s after the recovery: %v, %v; want both messages", name, rows, err)
		}
	}
}

// The late message is the outbox's only one, so no relay would notice it.
func TestLateSecondPhaseIsReported(t *testing.T) {
	r := newRig(t, citus.Start(t, 1))
	r.allowLateCommits()
	tenants := r.newTenants(2)
	box, neighbor := tenants[0].box, tenants[1].box
	warnings := func(box *outbox.Outbox) string {
		report, err := box.Store().Inspect(t.Context(), r.db)
		r.ok(err)
		return strings.Join(report.Warnings, "\n")
	}
	r.commitLate(r.open(r.Workers[0].DSN), func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, "BEGIN; SELECT count(*) FROM tenant_1.outbox; SELECT tenant_0.outbox_enqueue('t', 'k', 't', '{}'); COMMIT")
		return err
	})
	await.True(t, "a warning", func() bool { return strings.Contains(warnings(box), "unfinished commits (1)") })
	if got := warnings(neighbor); strings.Contains(got, "unfinished") {
		t.Errorf("a tenant that was only read has the warning %q", got)
	}
	r.exec("SELECT recover_prepared_transactions()")
	if got := warnings(box); strings.Contains(got, "unfinished") {
		t.Errorf("the warning %q stays after the recovery", got)
	}
}

// The coordinator holds the sequence, and a worker holds the rows.
func TestSequenceSurvivesCrash(t *testing.T) {
	for name, produce := range map[string]func(*rig, *outbox.Outbox){
		"library": func(r *rig, box *outbox.Outbox) { r.ok(enqueue(t.Context(), r.db, box, "t")) },
		"routine": func(r *rig, _ *outbox.Outbox) { r.exec("SELECT tenant_0.outbox_enqueue('t', 'k', 't', '{}')") },
	} {
		r := newRig(t, citus.Start(t, 1))
		box := r.newTenants(1)[0].box
		produce(r, box) // a first call may write the log for other reasons
		// Only a commit that waits may write the log from here on.
		r.exec("CHECKPOINT")
		writer := r.number(r.db, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")
		r.exec(fmt.Sprintf("COPY (SELECT WHERE false) TO PROGRAM 'kill -STOP %d'", writer))
		// This transaction logs the next numbers in advance, and never commits.
		open, err := r.db.BeginTx(t.Context(), nil)
		r.ok(err)
		_, err = open.ExecContext(t.Context(), "SELECT nextval('tenant_0.outbox_seq_seq') FROM generate_series(1, 40)")
		r.ok(err)
		produce(r, box)
		r.Coordinator.Kill(t)
		r.Coordinator.Start(t)
		r.db = r.open(r.Coordinator.DSN)
		used := r.number(r.db, "SELECT max(seq) FROM tenant_0.outbox")
		if next := r.number(r.db, "SELECT nextval('tenant_0.outbox_seq_seq')"); next <= used {
			t.Errorf("%s: the next seq is %d, but %d is committed", name, next, used)
		}
	}
}
