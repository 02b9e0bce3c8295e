package integration_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/move"
)

var errTimeout = errors.New("statement timeout")

// limited is an engine that times out when a step reads more than eight rows or writes more than two.
type limited struct{ dialect.Dialect }

func (l limited) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := l.Dialect.Bind(tables)
	return limitedStore{store}, err
}

type limitedStore struct{ dialect.Store }

func (s limitedStore) Unwrap() dialect.Store  { return s.Store }
func (limitedStore) OverLimit(err error) bool { return errors.Is(err, errTimeout) }

func (s limitedStore) Move(db dialect.DB) dialect.Move {
	return limitedMove{s.Store.(dialect.Mover).Move(db)}
}

type limitedMove struct{ dialect.Move }

func (limitedMove) Count(context.Context, dialect.Span) (int64, error) { return 0, errTimeout }

func (m limitedMove) Read(ctx context.Context, span dialect.Span, after *dialect.Record, limit dialect.Limit) ([]dialect.Record, error) {
	if limit.Rows > 8 {
		return nil, errTimeout
	}
	return m.Move.Read(ctx, span, after, limit)
}

func (m limitedMove) Write(ctx context.Context, change dialect.Change) error {
	if change.Clear || len(change.Insert)+len(change.Delete) > 2 {
		return errTimeout
	}
	return m.Move.Write(ctx, change)
}

func limit(t *testing.T, box *outbox.Outbox) *outbox.Outbox {
	box, err := outbox.New(box.DB(), limited{box.Dialect()}, outbox.Config{Prefix: box.Tables().Prefix})
	must(t, err)
	return box
}

func TestStepsShrink(t *testing.T) {
	for _, engine := range engines {
		t.Run(engine, func(t *testing.T) {
			source, target := pair(t, "sqlite", engine)
			must(t, enqueue(t.Context(), source, 17, 1))
			exec(t, source, `INSERT INTO {done} (lane, seq, id, topic, type, content_type, headers, created_at, replay, attempts, outcome)
				SELECT lane, seq, id, topic, type, content_type, headers, created_at, 0, 1, 'published' FROM {ready} WHERE seq <= 5;
				INSERT INTO {inbox} (consumer, message_id) SELECT 'c', hex(id) FROM {done};
				INSERT INTO {progress} (consumer, key_hash, key, revision) SELECT 'c', seq, hex(id), 1 FROM {done}`)
			from, to := limit(t, source), limit(t, target)
			stopAt(t, from, to, plain, move.Comparing)
			must(t, move.Cancel(t.Context(), from, to, plain))

			var done []int64
			report, err := move.Run(t.Context(), from, to, move.Config{Forward: 1, OnProgress: func(p move.Progress) {
				if p.Stage != move.Copying || p.All == 0 {
					return
				}
				if done = append(done, p.Done); p.All != 35 {
					t.Errorf("the progress is %+v, want All = 35", p)
				}
				if len(done) == 1 {
					must(t, enqueue(t.Context(), source, 9, 1))
				}
			}})
			if err != nil || report.Ready != 20 || report.Done != 5 || report.Forwarded != 9 {
				t.Fatalf("got %+v, %v, want 20 ready, 5 done and 9 forwarded", report, err)
			}
			if !slices.IsSorted(done) || done[len(done)-1] != 35 {
				t.Errorf("progress was %v, want it to rise to 35", done)
			}
		})
	}
}

// A move retries when its wait for a lock ends in a statement timeout instead of a lock timeout.
func TestTimeoutEndsAWait(t *testing.T) {
	source, to := pair(t, "postgres", "sqlite")
	source.DB().SetMaxOpenConns(1)
	exec(t, source, "SET statement_timeout = 500")
	_, db, err := open(dsnOf(t, "postgres"))
	must(t, err)
	defer db.Close()
	tx, err := db.BeginTx(t.Context(), nil)
	must(t, err)
	defer tx.Rollback()
	_, err = tx.ExecContext(t.Context(), "LOCK TABLE "+source.Tables().Prefix+"_inbox")
	must(t, err)
	time.AfterFunc(1500*time.Millisecond, func() { _ = tx.Rollback() }) // on a slow machine the timeout may not occur, but the test still passes
	moves(t, source, to, plain)
	exec(t, source, "RESET statement_timeout")
}
