package conformance

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A member is a consumer that subscribes to a club's producer. Its handler appends each step to its key's list in a table. So
// that table shows an effect that is lost, repeated or out of order, whichever process has had it.
type member struct {
	membership
	c   *club
	box *outbox.Outbox
	// due holds the steps that must have taken effect, by key.
	due map[int][]int
	// losses is the number of losses that it must have reported.
	losses int
	// warned helps to explain a failure.
	warned lastLine
}

// lastLine is a writer that keeps a logger's last line.
type lastLine struct{ atomic.Pointer[string] }

// Write implements [io.Writer].
func (l *lastLine) Write(line []byte) (int, error) {
	l.Store(new(oneLine(string(line))))
	return len(line), nil
}

// A membership is all that a process needs to run a member.
type membership struct {
	Name    string
	Topics  []string
	Start   time.Time
	Tables  dialect.Tables
	Effects string // the table's quoted name
}

// member creates the tables of a new member. The producer does not know it until it runs.
func (c *club) member(name string, topics ...string) *member {
	t := c.t
	suffix := fmt.Sprintf("_%c", 'b'+c.members)
	c.members++
	tables := t.tables
	tables.Prefix, tables.Lanes = tables.Prefix+suffix, 2
	m := &member{Name: name, Topics: topics, Tables: tables, c: c, due: make(map[int][]int)}
	m.box = t.boxOf(&tables, t.open(), t.target.Dialect)
	t.migrate(m.box)

	before, _, after := t.metaTable()
	m.Effects = before + suffix + "_steps" + after
	// A canceled statement may still create the table.
	_, err := m.box.DB().ExecContext(context.WithoutCancel(t.ctx),
		"CREATE TABLE "+m.Effects+" (k INT NOT NULL, nth INT NOT NULL, step INT NOT NULL, PRIMARY KEY (k, nth))")
	t.must(err, "create a table for a subscriber's effects")
	t.onCleanup(func() {
		if line := m.warned.Load(); line != nil && t.run.Result().Got != "" {
			t.note("the last warning of %s: %s", name, *line)
		}
		t.endWork()
		t.dropTable(m.box.DB(), m.Effects, new(dropRetries))
	})
	return m
}

// consumer returns an instance of the member.
func (m *membership) consumer(producer, own *outbox.Outbox, cfg relay.Config, log *slog.Logger) (*consumer.Consumer, error) {
	source, err := subscription.NewSource(producer, subscription.SourceConfig{Topics: m.Topics})
	if err != nil {
		return nil, err
	}
	cfg.MaxAttempts = 1000
	c, err := consumer.New(own, consumer.Config{
		Name: m.Name, Source: source, Concurrency: 2, Logger: log, Relay: cfg, Receive: receive.Config{Start: m.Start},
	})
	if err != nil {
		return nil, err
	}
	consumer.Handle(c, stepped, func(ctx context.Context, tx *sql.Tx, s step) error {
		var n int
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&n}, fmt.Sprintf("SELECT COUNT(*) FROM %s WHERE k = %d", m.Effects, s.Key)); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO %s (k, nth, step) VALUES (%d, %d, %d)", m.Effects, s.Key, n, s.Step))
		return err
	})
	return c, nil
}

// subscribe runs an instance in a child process.
func subscribe(ctx context.Context, d dialect.Dialect, db *sql.DB, spec childSpec) error {
	producer, producerErr := outbox.New(db, d, configOf(spec.Tables))
	own, ownErr := outbox.New(db, d, configOf(spec.Member.Tables))
	if err := errors.Join(producerErr, ownErr); err != nil {
		return err
	}
	c, err := spec.Member.consumer(producer, own, spec.Config, silent)
	if err != nil {
		return err
	}
	if err := c.Run(ctx); ctx.Err() == nil { // it may be stopped at its start
		return err
	}
	return nil
}

// start runs an instance in this process, until stop is called or the scenario ends.
func (m *member) start() (stop func()) {
	t := m.c.t
	log := slog.New(slog.NewTextHandler(&m.warned, &slog.HandlerOptions{Level: slog.LevelWarn}))
	c, err := m.consumer(m.c.log, t.boxOf(&m.Tables, m.box.DB(), t.target.Dialect), quick(t.nextName()), log)
	t.must(err, "new consumer")
	c.Use(func(ctx context.Context, got relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
		m.c.checkContent(&got.Message)
		return next(ctx)
	})
	return t.background("a subscriber", c.Run)
}

// visit runs an instance until it has handled the messages, and has told the producer that it has read the whole log.
func (m *member) visit(when string, messages ...outbox.Message) {
	stop := m.start()
	m.expect(when, messages...)
	last := m.c.lastPos()
	reported := func() bool {
		p, ok := m.c.progress(m)
		return ok && p.Pos >= last
	}
	if len(messages) > 0 {
		stop() // it reports when it stops, unless that comes too soon
		if reported() {
			return
		}
		stop = m.start()
	}
	m.c.t.await(fmt.Sprintf("%s to report its progress %s", m.Name, when), reported)
	stop()
}

// expect adds those of the messages that have the member's topics to what is due. It waits until exactly that has taken effect.
func (m *member) expect(when string, messages ...outbox.Message) {
	t := m.c.t
	for i := range messages {
		if slices.Contains(m.Topics, messages[i].Topic) {
			s := m.c.stepOf(&messages[i])
			m.due[s.Key] = append(m.due[s.Key], s.Step)
		}
	}
	var due, seen int
	for _, steps := range m.due {
		due += len(steps)
	}
	t.await(fmt.Sprintf("%s to handle %d messages and report %d losses %s", m.Name, due, m.losses, when), func() bool {
		counts, err := m.box.Stats(t.ctx)
		t.must(err, "stats")
		losses := m.lost(counts)
		if len(losses) > m.losses || counts.Dead > 0 {
			t.fail("%s, %s has %d dead messages and the losses %+v, want none and %d losses", when, m.Name, counts.Dead, losses, m.losses)
		}
		before := seen
		if seen = m.checkEffects(when); seen != before {
			t.advance()
		}
		return seen == due && len(losses) == m.losses && counts.Ready+counts.Retry+counts.Held == 0
	})
}

// checkEffects checks that each key's effects are the first of those that are due, and counts them.
func (m *member) checkEffects(when string) int {
	t := m.c.t
	effects, err := sqlstore.List(t.ctx, m.box.DB(), engine.Of(m.box).SQL().Read, func(s *step) []any { return []any{&s.Key, &s.Step} },
		"SELECT k, step FROM "+m.Effects+" ORDER BY k, nth")
	t.must(err, "read the effects")
	got := make(map[int][]int)
	for _, s := range effects {
		got[s.Key] = append(got[s.Key], s.Step)
	}
	for key, steps := range got {
		if due := m.due[key]; len(steps) > len(due) || !slices.Equal(steps, due[:len(steps)]) {
			t.fail("%s, %s has handled the steps %v of %q, want %v", when, m.Name, steps, m.c.keys[key], due)
		}
	}
	return len(effects)
}

// expectLost checks the count of the member's losses. It is an upper bound, since an engine may skip numbers.
func (m *member) expectLost(when string, atLeast int) {
	counts, err := m.box.Stats(m.c.t.ctx)
	m.c.t.must(err, "stats")
	var n int64
	for _, loss := range m.lost(counts) {
		n += loss.Messages
	}
	if n < int64(atLeast) {
		m.c.t.fail("%s, %s reports %d lost messages, want at least %d", when, m.Name, n, atLeast)
	}
}

// lost returns the losses that the member has reported.
func (m *member) lost(counts outbox.Stats) []statusreport.Loss {
	if counts.Scheduled == 0 {
		return nil
	}
	losses, err := statusreport.ReadLosses(m.c.t.ctx, m.box)
	m.c.t.must(err, "read the losses")
	return losses
}
