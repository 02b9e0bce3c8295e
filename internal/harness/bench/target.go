package bench

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// Target is an engine, a server and their baseline. All fields except Process are
// required.
type Target struct {
	Dialect dialect.Dialect
	// Open returns a new pool to the server. The run closes it.
	Open     func(ctx context.Context) (*sql.DB, error)
	Baseline *Baseline
	// Process starts a relay process on the given tables, with a discarding publisher,
	// batch 1000, retention 0 and pauses of at most [PollMax]. If it is nil, only
	// in-process relays are measured.
	Process func(ctx context.Context, prefix string, lanes int) (Process, error)
}

// PollMax is the longest pause between polls for relays that wait for each other to
// start. It equals the default shortest pause.
const PollMax = 25 * time.Millisecond

// Process is a relay in a process of its own.
type Process struct {
	// Polled is closed when the relay has polled for the first time.
	Polled <-chan struct{}
	// Ended receives an error if the process ends before Stop is called. It is closed once the process has ended.
	Ended <-chan error
	// Stop stops the process and waits for it to exit.
	Stop func()
}

func (t Target) check() error {
	if t.Dialect == nil || t.Open == nil || t.Baseline == nil {
		return errors.New("bench: target: Dialect, Open and Baseline are required")
	}
	return t.Baseline.check()
}

// Baseline is a plain, hand-written outbox for one engine. In its statements, {loop}
// stands for the outbox table and {business} for the business table. Their names differ
// in every run and consist of lower-case letters, digits and underscores.
type Baseline struct {
	// Name names the engine in reports, in lower case letters.
	Name string
	// OneWriter reports whether the engine allows only one writer, so that one session
	// fills the tables.
	OneWriter bool
	// Within reports whether the engine runs in this process, with no separate server CPU
	// time.
	Within bool
	// Create creates both tables. {loop} has an auto-incremented id, the columns that
	// Insert fills, created_at and published_at.
	Create []string
	// Business is the business change: an INSERT of two numbers.
	Business string
	// Insert adds n messages in one statement, each with these arguments: message
	// id, topic, key, type, content type, headers, payload.
	Insert func(n int) string
	// MessageID is a message id as an argument of Insert.
	MessageID func(id [16]byte) any
	// Select reads at most limit messages that are not published, oldest first,
	// and locks them: id, message id, topic, key, type, content type, headers,
	// payload, created_at.
	Select func(limit int) string
	// Update marks messages as published, and Delete removes them instead.
	Update func(ids []int64) (string, []any)
	Delete func(ids []int64) (string, []any)

	// Settings are listed in the report.
	Settings []Setting
	// Tidy does the server's routine maintenance for both sides before each timed part.
	Tidy func(ctx context.Context, db *sql.DB, tables []string) error
	// LogBytes returns how many bytes the server has written to its log (WAL, redo) so far. It is nil
	// if the engine does not report this.
	LogBytes func(ctx context.Context, db *sql.DB) (int64, error)
	// Commits returns how many writing transactions the server has committed so far. It is nil if the
	// engine does not report this.
	Commits func(ctx context.Context, db *sql.DB) (int64, error)
	// Thread selects the operating system's id of the thread or process that serves the session. It
	// is empty if the engine does not report this.
	Thread string
	// Locked returns how many rows of these tables other transactions have locked or
	// changed. It is nil if the engine has no row locks.
	Locked func(ctx context.Context, db *sql.DB, tables []string) (int64, error)
	// ServerTime returns how long the server alone needs for a query. It is nil if the engine does not report this.
	ServerTime func(ctx context.Context, db *sql.DB, query string, args []any) (time.Duration, error)
	// WithCommit runs the business query, then sends enqueue's writes and the commit in one round
	// trip. It is nil if the engine does not support this.
	WithCommit func(ctx context.Context, db *sql.DB, query string, args []any, enqueue func(tx outbox.Tx) error) error
	// Snapshot lists the statements that open a transaction and keep its snapshot of
	// {business} until ROLLBACK.
	Snapshot []string

	// Goals overrides or adds to the targets of [Measures], by goal name.
	Goals map[string]Goal
}

func (b *Baseline) check() error {
	if b.Name == "" || len(b.Create) == 0 || b.Business == "" || b.Insert == nil || b.MessageID == nil || b.Select == nil ||
		b.Update == nil || b.Delete == nil || b.Tidy == nil || len(b.Snapshot) == 0 {
		return errors.New("bench: baseline: only LogBytes, Commits, Thread, Locked, ServerTime, WithCommit, Settings and Goals may be left out")
	}
	return nil
}

// Setting is a setting of the server that figures depend on.
type Setting struct {
	Name string
	// Query returns the value. If it fails, the report says unknown.
	Query string
	// Durable lists the values that make commits survive a crash. It is empty for
	// unrelated settings.
	Durable []string
}

// Goal bounds the ratio to the baseline, or our own figure. It is the project's aim, not a promise. A
// bound of 0 is ignored.
type Goal struct {
	// Text describes the goal.
	Text string
	// RatioLeast and RatioMost bound the ratio of our figure to the baseline's.
	RatioLeast, RatioMost float64
	// Least and Most bound our figure, in its unit.
	Least, Most float64
}

// met returns "yes", "no", or "" if there is no goal.
func (g Goal) met(ours float64, ratio *Figure) string {
	if g == (Goal{}) {
		return ""
	}
	ok := (g.Least == 0 || ours >= g.Least) && (g.Most == 0 || ours <= g.Most)
	if g.RatioLeast > 0 {
		ok = ok && ratio != nil && ratio.Median >= g.RatioLeast
	}
	if g.RatioMost > 0 {
		ok = ok && ratio != nil && ratio.Median <= g.RatioMost
	}
	if ok {
		return "yes"
	}
	return "no"
}

// tables are the baseline's tables, and the pool that its loop uses.
type tables struct {
	loop, business string
	db             *sql.DB
}

func (t tables) expand(query string) string {
	return strings.NewReplacer("{loop}", t.loop, "{business}", t.business).Replace(query)
}
