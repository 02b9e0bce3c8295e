package conformance

import (
	"context"
	"database/sql"
	"fmt"
	"sync"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/tap"
)

// scissors cut a connection before its nth step from now, or after it if answer is set.
type scissors interface {
	CutAt(n int, answer bool)
	Armed() bool
}

// cuttable returns a pool whose connections can be cut: by a proxy where there is
// a network, by errors around statements where there is none.
func (t *trial) cuttable() (scissors, *sql.DB, dialect.Dialect) {
	if t.target.Network != nil {
		p, db := t.proxied()
		return p, db, t.target.Dialect
	}
	s := &snips{}
	db := tap.Open(t.open(), tap.Hooks{Before: s.before, After: s.after})
	return s, t.adopt(db), hooked(t.target.Dialect, hooks{})
}

// snips are scissors for statements.
type snips struct {
	mu     sync.Mutex
	left   int
	answer bool
	now    bool // cut the current statement
}

// CutAt implements scissors.
func (s *snips) CutAt(n int, answer bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.left, s.answer = n, answer
}

// Armed implements scissors.
func (s *snips) Armed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.left > 0
}

func (s *snips) before(tap.Statement) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.left == 0 {
		return nil
	}
	s.left--
	s.now = s.left == 0 && s.answer
	if s.left == 0 && !s.answer {
		return inject(dialect.OutcomeUnknown, "the connection was lost before the statement")
	}
	return nil
}

func (s *snips) after(_ tap.Statement, err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.now {
		s.now = false
		return inject(dialect.OutcomeUnknown, "the connection was lost after the statement")
	}
	return err
}

// operation is what loses its connection.
type operation struct {
	name string
	// prepare makes the state that do starts from; it is called before each try.
	prepare func()
	// do runs the operation on the given outbox. It must be idempotent.
	do func(ctx context.Context, box *outbox.Outbox) error
}

// cutting repeats the operation, cutting it before and after each step in turn. Each
// cut must leave the initial or the final state, and the initial one if the error says
// that nothing happened. A retry on a good connection must reach the final state.
func (t *trial) cutting(o operation) {
	s, db, d := t.cuttable()
	box := t.newBox(db, d)
	t.clear()
	o.prepare()
	before := t.counts()
	t.must(o.do(t.ctx, t.box), "%s, undisturbed", o.name)
	after := t.counts()
	cuts := 0
	for n := 2; ; n++ {
		step, answer := n/2, n%2 == 1
		t.do("cut %s at step %d (answer %v)", o.name, step, answer)
		t.clear()
		o.prepare()
		if now := t.counts(); now != before {
			t.fail("%s does not start from the same state: %s, not %s", o.name, now, before)
		}
		// Connect first, so the cut hits the operation and not the handshake.
		t.must(db.PingContext(t.ctx), "connect")
		s.CutAt(step, answer)
		err := o.do(t.ctx, box)
		if s.Armed() {
			s.CutAt(0, false)
			t.must(err, "%s, not reached by the cut", o.name)
			break
		}
		cuts++
		class := classOf(d, err)
		found := t.counts()
		if found != before && found != after {
			found = t.counts() // the lost session may have committed between the two reads of counts
		}
		switch {
		case err == nil && found != after:
			t.error("%s, cut at step %d (answer %v), says it is done and is not: %s, not %s", o.name, step, answer, found, after)
		case err == nil:
		case class == dialect.Other:
			t.breach("%s, cut at step %d (answer %v), gives an error of class %v, which rules out a retry: %v", o.name, step, answer, class, err)
		case found != before && found != after:
			t.error("%s, cut at step %d (answer %v), is half done: %s, not %s or %s", o.name, step, answer, found, before, after)
		case class != dialect.OutcomeUnknown && found != before:
			t.breach("%s, cut at step %d (answer %v), says that it was not done, and it was: %v", o.name, step, answer, err)
		}
		t.await("the lost session to free its locks", func() bool {
			err = o.do(t.ctx, t.box)
			return err == nil || classOf(t.target.Dialect, err) != dialect.Conflict
		})
		if err != nil {
			t.error("%s, repeated after a cut at step %d (answer %v): %v", o.name, step, answer, err)
		}
		if found := t.counts(); found != after {
			t.error("%s, repeated after a cut at step %d (answer %v): %s, not %s", o.name, step, answer, found, after)
		}
	}
	if cuts < 2 {
		t.fail("%s has been cut %d times: its steps do not pass through the suite", o.name, cuts)
	}
	t.note("%s was cut %d times", o.name, cuts)
	t.must(db.Close(), "close")
}

// counts describes the state without ids or positions.
func (t *trial) counts() string {
	s := t.stats()
	attempts, blocking, due := 0, 0, 0
	for _, p := range t.parkedOf(t.box) {
		attempts += p.Attempts
		if p.Blocking {
			blocking++
		}
		if p.DueIn.Valid && p.DueIn.V <= 0 {
			due++
		}
	}
	return fmt.Sprintf("%d ready, %d scheduled, %d retry, %d held, %d dead, %d blocking, %d due, %d attempts, %d lanes held, %d expired",
		s.Ready, s.Scheduled, s.Retry, s.Held, s.Dead, blocking, due, attempts, s.LanesHeld, s.LanesExpired)
}
