package storetest

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
)

// An interruption hits an action after one of its commits, before the client learns of that.
type interruption int

const (
	byCancel interruption = iota // the context ends
	byCut                        // the connection breaks
	byKill                       // no further statement runs
)

// An interrupter counts a pool's commits, and interrupts at one of them.
type interrupter struct {
	mu     sync.Mutex
	how    interruption
	left   int // the commits until the interruption
	cancel func()
	hit    bool
}

var errProcessGone = errors.New("the process is gone")

func (i *interrupter) before(sqlhook.Statement) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.hit && i.how == byKill {
		return errProcessGone
	}
	return nil
}

func (i *interrupter) after(s sqlhook.Statement, err error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if commits := s.Kind == "commit" || !s.InTx && s.Kind != "begin"; err != nil || !commits {
		return err
	}
	i.left--
	if i.left != 0 {
		return nil
	}
	i.hit = true
	switch i.how {
	case byCancel:
		i.cancel()
		return s.Ctx.Err() // a driver gives up on a statement whose context ends
	case byCut:
		return io.ErrUnexpectedEOF
	default:
		return errProcessGone
	}
}

// arm plans an interruption at the nth commit, or none for 0. It reports whether the previous one has happened.
func (i *interrupter) arm(how interruption, n int, cancel func()) (hit bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	hit = i.hit
	i.how, i.left, i.cancel, i.hit = how, n, cancel, false
	return hit
}

// An interruptible is an action to interrupt. It works on the messages of [Fixture.twoMessages].
type interruptible struct {
	name string
	from string // the messages' state
	// prepare selects the messages, and returns the action.
	prepare func(*outbox.Outbox, *outbox.Operator, []dialect.Message) func(context.Context) (int, error)
	// changed counts the changed messages in the tables.
	changed func() int64
}

func (f *Fixture) interruptibles(key string) []interruptible {
	type action = func(context.Context) (int, error)
	all := outbox.Filter{All: true}
	selected := func(choose func(*outbox.Outbox, []dialect.Message) (*outbox.Selection, error)) func(*outbox.Outbox, *outbox.Operator, []dialect.Message) action {
		return func(box *outbox.Outbox, p *outbox.Operator, messages []dialect.Message) action {
			s, err := choose(box, messages)
			f.OK(err)
			return func(ctx context.Context) (int, error) {
				defer s.Close()
				n, err := p.Apply(ctx, s)
				f.Is("the progress at the end", s.Changed(), n)
				return n, err
			}
		}
	}
	replay := func(opts outbox.ReplayOptions) func(*outbox.Outbox, *outbox.Operator, []dialect.Message) action {
		return selected(func(box *outbox.Outbox, _ []dialect.Message) (*outbox.Selection, error) {
			return box.SelectReplay(f.Context(), all, opts)
		})
	}
	done := func() int64 { return f.Count(`SELECT COUNT(*) FROM {done}`) }
	waiting := func() int64 {
		return f.Count(`SELECT COUNT(*) FROM {ready}`) + f.Count(`SELECT COUNT(*) FROM {parked}`)
	}
	revived := func() int64 {
		dead, err := f.Store.Parked(f.Context(), f.DB, dialect.Filter{States: []string{dialect.Dead}, All: true}, 0, 9)
		f.OK(err)
		return int64(2 - len(dead))
	}
	return []interruptible{
		{"requeue", dialect.Dead, selected(func(box *outbox.Outbox, _ []dialect.Message) (*outbox.Selection, error) {
			return box.SelectRequeue(f.Context(), all, 0)
		}), revived},
		{"discard", dialect.Dead, selected(func(box *outbox.Outbox, _ []dialect.Message) (*outbox.Selection, error) {
			return box.SelectDiscard(f.Context(), all, 0)
		}), done},
		{"undo", dialect.Discarded, selected(func(box *outbox.Outbox, _ []dialect.Message) (*outbox.Selection, error) {
			return box.SelectUndo(f.Context(), all, outbox.UndoOptions{Reorder: true})
		}), waiting},
		{"replay", dialect.Published, replay(outbox.ReplayOptions{}), waiting},
		{"replay with new ids", dialect.Published, replay(outbox.ReplayOptions{NewIDs: true}), waiting},
		{"edit", dialect.Dead, selected(func(box *outbox.Outbox, messages []dialect.Message) (*outbox.Selection, error) {
			return box.SelectEdit(f.Context(), outbox.Edit{ID: messages[0].ID, Payload: []byte("{}")})
		}), revived},
		{"purge", dialect.Published, func(_ *outbox.Outbox, p *outbox.Operator, _ []dialect.Message) action {
			return func(ctx context.Context) (int, error) { return p.Purge(ctx, 0, 0) }
		}, func() int64 { return 2 - done() }},
		{"erase", dialect.Dead, func(_ *outbox.Outbox, p *outbox.Operator, _ []dialect.Message) action {
			return func(ctx context.Context) (int, error) {
				n, err := p.Erase(ctx, key)
				return n.Erased, err
			}
		}, func() int64 {
			n, err := f.Box(f.DB).Erasable(f.Context(), key)
			f.OK(err)
			return int64(n.Earlier)
		}},
	}
}

// twoMessages empties the outbox and its audit log, and adds two messages in a state.
func (f *Fixture) twoMessages(key, state string) []dialect.Message {
	f.Clear()
	f.Exec(`DELETE FROM {audit}`)
	messages := []dialect.Message{Message("a", key), Message("b", "")}
	messages[1].Lane = 2
	f.Insert(messages...)
	for _, m := range messages {
		lease := f.Claim(m.Lane, "me")
		if state == dialect.Published {
			f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs(m.Topic)})
		} else {
			f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref(m.Topic), Attempts: 1, Dead: true, Blocking: m.Key.Valid, Reason: "no"}}})
		}
	}
	if state == dialect.Discarded {
		f.Discard(dialect.Filter{All: true}, 9)
	}
	return messages
}

// testInterruptedActions interrupts each action at each of its commits, and compares its counts with the tables.
func testInterruptedActions(f *Fixture) {
	var hooks interrupter
	db := sqlhook.Open(f.Open(f.DSN), sqlhook.Hooks{Before: hooks.before, After: hooks.after})
	f.Cleanup(func() { _ = db.Close() })
	box, plain, key := f.Box(db), f.Box(f.DB), Key(0)
	operator, err := box.As("ann", "a test")
	f.OK(err)
	for _, a := range f.interruptibles(key) {
		for _, how := range []interruption{byCancel, byCut, byKill} {
			for at, hit := 1, true; hit; at++ {
				act := a.prepare(box, operator, f.twoMessages(key, a.from))
				ctx, cancel := context.WithCancel(f.Context())
				hooks.arm(how, at, cancel)
				n, actErr := act(ctx)
				hit = hooks.arm(how, 0, nil)
				cancel()
				changed := a.changed()
				log, err := plain.Audit(f.Context(), 0, 9)
				f.OK(err)
				if !countsAreTrue(how, changed, int64(n), actErr, log) || !hit && (n == 0 || actErr != nil) {
					f.Errorf("%s with interruption %d at commit %d: %d messages have changed, but it returned %d, %v, and the audit has %+v", a.name, how, at, changed, n, actErr, log)
				}
			}
		}
	}
}

// countsAreTrue reports whether an action's result and audit log agree with the number of changed messages.
func countsAreTrue(how interruption, changed, returned int64, err error, log []outbox.Audited) bool {
	exact := err == nil || how == byCancel
	switch {
	case returned > changed, exact && returned != changed:
		return false
	case len(log) == 0:
		return changed == 0
	case !log[0].Ended: // it claims no count
		return !exact
	}
	return log[0].Changed == returned && (log[0].Failure != "" || returned == changed)
}
