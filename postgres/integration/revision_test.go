package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// revise enqueues messages of one key with revisions, in a transaction of its own.
func (f *fixture) revise(messages ...dialect.Message) error {
	tx, err := f.DB.BeginTx(f.Context(), nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	refusal, err := f.Store.(dialect.Reviser).Revise(f.Context(), tx, messages, runOf(0, messages...))
	if err != nil || refusal != nil {
		return fmt.Errorf("%v, %w", refusal, err)
	}
	return tx.Commit()
}

// runOf returns the run of messages that have one key.
func runOf(first int64, messages ...dialect.Message) []dialect.Run {
	run := dialect.Run{Key: messages[0].Key.V, KeyHash: messages[0].KeyHash.V, First: first}
	for i := range messages {
		run.Messages = append(run.Messages, i)
	}
	return []dialect.Run{run}
}

// TestReviseNative numbers messages in a native pgx transaction, and together with its commit.
func TestReviseNative(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, mode := range every {
			t.Run(mode, func(t *testing.T) {
				ctx := t.Context()
				f.Clear()
				f.Exec(`DELETE FROM {revision}`)
				f.Exec(`DELETE FROM {progress}`)
				reviser := f.Store.(dialect.Reviser)
				config, err := pgx.ParseConfig(with(f.DSN, "default_query_exec_mode", mode))
				f.OK(err)
				trips := &counter{}
				config.Tracer = trips
				conn, err := pgx.ConnectConfig(ctx, config)
				f.OK(err)
				defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
				key := storetest.Key(0)

				tx, err := conn.Begin(ctx)
				f.OK(err)
				first, second := storetest.Message("first", key), storetest.Message("second", key)
				refusal, err := reviser.Revise(ctx, postgres.Tx(tx), []dialect.Message{first}, runOf(3, first))
				f.OK(err)
				f.Is("refusal", *refusal, dialect.Refusal{Last: sql.Null[int64]{Valid: true}})
				refusal, err = reviser.Revise(ctx, postgres.Tx(tx), []dialect.Message{first}, runOf(1, first))
				f.OK(err)
				f.Is("refusal", refusal == nil, true)
				told, err := reviser.LastRevision(ctx, postgres.Tx(tx), dialect.Revision{Key: key, KeyHash: first.KeyHash.V})
				f.OK(err)
				f.Is("last revision", told, 1)
				none, err := reviser.LastRevision(ctx, postgres.Tx(tx), dialect.Revision{Key: "none", KeyHash: 1})
				f.OK(err)
				f.Is("last revision of a new key", none, 0)
				last, err := reviser.Advance(ctx, postgres.Tx(tx), "me", dialect.Revision{Key: key, KeyHash: 1, Number: 1})
				f.OK(err)
				f.Is("last", last, 0)
				f.OK(tx.Commit(ctx))

				trips.asked = 0
				f.OK(postgres.InTx(ctx, conn, func(_ pgx.Tx, last dialect.Tx) error {
					_, err := reviser.Revise(ctx, last, []dialect.Message{second}, runOf(0, second))
					return err
				}))
				f.Is("calls: begin, message with commit", trips.asked, 2)
				f.Is("revisions", f.List(`SELECT topic || revision FROM {ready} ORDER BY seq`), []string{"first1", "second2"})

				// Statements that are sent with the commit have no result yet, so these calls must fail.
				err = postgres.InTx(ctx, conn, func(_ pgx.Tx, last dialect.Tx) error {
					_, err := reviser.Revise(ctx, last, []dialect.Message{storetest.Message("third", key)}, runOf(3, second))
					if _, err := reviser.Advance(ctx, last, "me", dialect.Revision{Key: key, KeyHash: 1, Number: 2}); err == nil {
						t.Error("Advance succeeded before its statement had run, want an error")
					}
					if _, err := reviser.LastRevision(ctx, last, dialect.Revision{Key: key, KeyHash: 1}); !errors.Is(err, dialect.ErrCannotRead) {
						t.Errorf("LastRevision before the statements have run returned %v, want ErrCannotRead", err)
					}
					return err
				})
				if err == nil {
					t.Error("Revise accepted a given revision before it could check it, want an error")
				}
				f.Is("ready", len(f.ReadyTopics()), 2)
			})
		}
	})
}

// TestReviseIsolated checks that a producer gets a conflict if its snapshot is older than the
// key's last revision.
func TestReviseIsolated(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		ctx := t.Context()
		reviser := f.Store.(dialect.Reviser)
		for _, level := range []sql.IsolationLevel{sql.LevelRepeatableRead, sql.LevelSerializable} {
			for _, known := range []bool{false, true} {
				for _, first := range []int64{0, 1, 2, 3} { // 2 or 3 is the revision after that of message b
					key := storetest.Key(int(first) + 4*int(level) + map[bool]int{true: 100}[known])
					if known {
						f.OK(f.revise(storetest.Message("a", key)))
					}
					tx, err := f.DB.BeginTx(ctx, &sql.TxOptions{Isolation: level})
					f.OK(err)
					_, err = tx.ExecContext(ctx, `SELECT count(*) FROM pg_class`)
					f.OK(err)
					f.OK(f.revise(storetest.Message("b", key)))
					m := storetest.Message("c", key)
					refusal, err := reviser.Revise(ctx, tx, []dialect.Message{m}, runOf(first, m))
					if class := postgres.New().Classify(err); class != dialect.Conflict {
						t.Errorf("isolation %v, existing key %v, first revision %d: Revise returned %v, %v, want a conflict", level, known, first, refusal, err)
					}
					f.OK(tx.Rollback())
				}
			}
		}
	})
}

// TestReviseWaits checks that a key's next producer waits for the lock, and that its context
// can end the wait.
func TestReviseWaits(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		reviser := f.Store.(dialect.Reviser)
		for _, first := range []int64{0, 2} {
			key := storetest.Key(int(first))
			f.OK(f.revise(storetest.Message("a", key)))
			holder, pid := f.begin()
			m := storetest.Message("b", key)
			_, err := reviser.Revise(t.Context(), holder, []dialect.Message{m}, runOf(0, m))
			f.OK(err)
			tx, _ := f.begin()
			ctx, expire := storetest.Deadline(t.Context())
			m = storetest.Message("c", key)
			done := storetest.Go(func() error {
				_, err := reviser.Revise(ctx, tx, []dialect.Message{m}, runOf(first, m))
				return err
			})
			f.blocked(pid, 1)
			expire()
			if err := <-done; !errors.Is(err, context.DeadlineExceeded) && postgres.New().Classify(err) != dialect.OutcomeUnknown {
				t.Errorf("first revision %d: the second producer got %v, want its deadline to end the wait", first, err)
			}
			_ = tx.Rollback()
			f.OK(holder.Commit())
		}
	})
}

func BenchmarkRevise(b *testing.B) {
	for _, server := range optin.Servers(b, "postgres") {
		b.Run(server.Version, func(b *testing.B) {
			storetest.BenchmarkRevise(b, func(b *testing.B) *storetest.Fixture {
				b.Helper()
				return &unmigrated(b, server.DSN).Fixture
			})
		})
	}
}
