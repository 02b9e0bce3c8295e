package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/move"
)

func TestDamagedCopyStaysClosed(t *testing.T) {
	for _, damage := range []string{"UPDATE {ready} SET payload = NULL", "UPDATE {ready} SET seq = 9 WHERE seq = 1", "DELETE FROM {ready} WHERE seq = 2"} {
		from, to := pair(t, "sqlite", "sqlite")
		exec(t, to, "CREATE TRIGGER damage AFTER INSERT ON {ready} BEGIN "+damage+"; END")
		fails(t, from, to, move.Config{}, move.ErrDiffers, "in ready")
		if err := enqueue(t.Context(), to, 1, 1); !errors.Is(err, outbox.ErrNotReady) {
			t.Errorf("enqueue on the target: got %v, want ErrNotReady", err)
		}
	}
}

// A restored source has free lanes, but still holds the state of its move.
func TestRestoredSourceIsRefused(t *testing.T) {
	from, to := pair(t, "sqlite", "sqlite")
	_, err := move.Run(t.Context(), from, to, move.Config{})
	must(t, err)
	exec(t, from, "UPDATE {lane} SET owner = ''")
	fails(t, from, to, move.Config{}, move.ErrRefused, "has lost the fence")
}

func TestReadsHeedWait(t *testing.T) {
	from, to := pair(t, "postgres", "sqlite")
	tx, err := from.DB().BeginTx(t.Context(), nil)
	must(t, err)
	defer tx.Rollback()
	_, err = tx.ExecContext(t.Context(), "LOCK TABLE "+from.Tables().Prefix+"_inbox")
	must(t, err)
	fails(t, from, to, move.Config{Wait: time.Millisecond}, nil, "has held a table")
}

func TestRefusalsFenceNothing(t *testing.T) {
	for _, c := range []struct {
		target, change, text string
		cfg                  move.Config
	}{
		{"postgres", "UPDATE {ready} SET topic = CAST(x'ff' AS TEXT)", "its topic is not UTF-8", move.Config{}},
		{"mysql", "UPDATE {ready} SET type = hex(zeroblob(128))", "its type has 256 bytes", move.Config{}},
		{"mysql", "UPDATE {ready} SET created_at = 253402300800000000", "is not between the years 1 and 9999", move.Config{}},
		{"mariadb", "UPDATE {ready} SET payload = zeroblob(%d) WHERE seq = 1", "max_allowed_packet", move.Config{}},
		{"sqlite", "INSERT INTO {revision} VALUES (1, 'k', 1)", "without forwarding", move.Config{Forward: time.Hour}},
		{"sqlite", "SELECT 1", "give no DSN", move.Config{Name: "postgres://user:secret@host"}},
		{"sqlite", "SELECT 1", "give no DSN", move.Config{Name: "it's here"}},
	} {
		t.Run(c.target, func(t *testing.T) {
			from, to := pair(t, "sqlite", c.target)
			if c.target == "mariadb" {
				var packet int
				must(t, to.DB().QueryRowContext(t.Context(), "SELECT @@max_allowed_packet").Scan(&packet))
				c.change = fmt.Sprintf(c.change, packet)
			}
			exec(t, from, c.change)
			fails(t, from, to, c.cfg, nil, c.text)
			must(t, errors.Join(from.Check(t.Context()), to.Check(t.Context())))
		})
	}
}

func TestLongTransactionFencesNothing(t *testing.T) {
	for _, engine := range engines[1:] {
		t.Run(engine, func(t *testing.T) {
			from, to := pair(t, engine, "sqlite")
			must(t, from.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := from.Enqueue(ctx, tx, outbox.Message{Topic: "t", Type: "t"})
				fails(t, from, to, move.Config{Wait: time.Millisecond}, nil, "has held a table")
				return errors.Join(err, from.Check(ctx))
			}))
		})
	}
}

// TestLateCommitIsForwarded commits a message after one with a higher seq was forwarded.
func TestLateCommitIsForwarded(t *testing.T) {
	for _, engine := range engines[1:] {
		t.Run(engine, func(t *testing.T) {
			from, to := pair(t, engine, "sqlite")
			var tx *sql.Tx
			report, err := move.Run(t.Context(), from, to, move.Config{Forward: 1, OnProgress: func(p move.Progress) {
				switch {
				case p.Stage == move.Copying && tx == nil:
					var err error
					tx, err = from.DB().BeginTx(t.Context(), nil)
					must(t, err)
					_, err = from.Enqueue(t.Context(), tx, outbox.Message{Topic: "t", Type: "t"})
					must(t, errors.Join(err, enqueue(t.Context(), from, 2, 1)))
				case p.Stage == move.Closing:
					_ = tx.Commit()
				}
			}})
			if err != nil || report.Ready != 3 || report.Forwarded != 3 {
				t.Errorf("got %+v, %v, want 3 ready and 3 forwarded", report, err)
			}
		})
	}
}

// The target has used the seqs up to 5, so its relays may skip them. The copied messages must get higher seqs.
func TestSeqStaysAboveFloors(t *testing.T) {
	for _, engine := range engines[1:3] {
		t.Run(engine, func(t *testing.T) {
			from, to := pair(t, "sqlite", engine)
			must(t, enqueue(t.Context(), to, 5, 1))
			exec(t, to, "DELETE FROM {ready}")
			_, err := move.Run(t.Context(), from, to, move.Config{})
			must(t, err)
			if n, err := handle(to).Count(t.Context(), dialect.Span{Table: dialect.ReadyTable, From: 6}); n != 3 {
				t.Errorf("Count of the messages above seq 5 = (%d, %v), want 3", n, err)
			}
		})
	}
}

func TestDoneAsFarAsWished(t *testing.T) {
	for done, want := range map[time.Duration]int64{-1: 0, 150 * time.Minute: 2} {
		from, to := pair(t, "sqlite", "sqlite")
		exec(t, from, `INSERT INTO {done} (lane, seq, id, topic, type, content_type, headers, created_at, replay, attempts, outcome, done_at)
			SELECT lane, seq, id, topic, type, content_type, headers, created_at, 0, 1, 'published', created_at - seq * 3600000000 FROM {ready};
			DELETE FROM {ready}`)
		stopAt(t, from, to, move.Config{Done: done}, move.Copying)
		report, err := move.Run(t.Context(), from, to, move.Config{})
		must(t, errors.Join(err, enqueue(t.Context(), to, 1, 1)))
		if marks, err := handle(to).Marks(t.Context()); report.Done != want || marks.Seq != 4 {
			t.Errorf("with Config.Done %v, the move copied %d done messages and the next seq is %d, want %d and 4 (error of Marks: %v)", done, report.Done, marks.Seq, want, err)
		}
	}
}

func TestOtherMovesAreLeftAlone(t *testing.T) {
	a, b := pair(t, "sqlite", "sqlite")
	c, none := newBox(t, "sqlite"), move.Config{}
	stopAt(t, a, b, none, move.Comparing)
	fails(t, a, c, none, move.ErrRefused, "not this target")
	fails(t, c, b, none, move.ErrRefused, "part of another move")
	fails(t, b, c, none, move.ErrRefused, "target of another move")
	must(t, move.Cancel(t.Context(), c, b, none))
	for _, boxes := range [][2]*outbox.Outbox{{a, b}, {a, b}, {b, c}} {
		if report, err := move.Run(t.Context(), boxes[0], boxes[1], none); report.Ready != 3 {
			t.Fatalf("got %+v, %v, want 3 ready messages", report, err)
		}
	}
	fails(t, a, c, none, outbox.ErrMoved, "to sqlite")
	fails(t, c, a, none, move.ErrRefused, "itself has moved")
}

func TestCancelWithoutTarget(t *testing.T) {
	from, to := pair(t, "sqlite", "sqlite")
	stopAt(t, from, to, move.Config{}, move.Comparing)
	down := newBox(t, "sqlite")
	must(t, down.DB().Close())
	if err := move.Cancel(t.Context(), from, down, move.Config{}); err == nil || !strings.Contains(err.Error(), "the source is open") {
		t.Fatalf("got %v, want an error that says the source is open", err)
	}
	must(t, enqueue(t.Context(), from, 1, 1))
	fails(t, from, to, move.Config{}, move.ErrRefused, "canceled move")
	must(t, move.Cancel(t.Context(), from, to, move.Config{}))
	must(t, to.Check(t.Context()))
}

func TestReadsAreBounded(t *testing.T) {
	box := newBox(t, "sqlite")
	must(t, enqueue(t.Context(), box, 9, 1000))
	records, err := handle(box).Read(t.Context(), dialect.Span{Table: dialect.ReadyTable}, nil, dialect.Limit{Rows: 9, Bytes: 2500})
	if len(records) != 3 {
		t.Errorf("Read returned %d records and the error %v, want 3 records", len(records), err)
	}
}

// BenchmarkRun shows that the cost per message does not grow with the backlog.
func BenchmarkRun(b *testing.B) {
	for _, pair := range [][2]string{{"postgres", "mysql"}, {"mysql", "sqlite"}, {"sqlite", "postgres"}} {
		for _, n := range []int{5_000, 50_000} {
			b.Run(fmt.Sprint(pair[0], "-", pair[1], "/", n), func(b *testing.B) {
				for b.Loop() {
					b.StopTimer()
					from, to := newBox(b, pair[0]), newBox(b, pair[1])
					must(b, enqueue(b.Context(), from, n, 256))
					b.StartTimer()
					_, err := move.Run(b.Context(), from, to, move.Config{})
					must(b, err)
				}
				b.ReportMetric(float64(b.N*n)/b.Elapsed().Seconds(), "messages/s")
			})
		}
	}
}
