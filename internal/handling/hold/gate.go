package hold

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
)

// The values of outbox.ReceiverState.Gate.
const open, closed = "open", "closed"

// permit is how long a gate lets stores begin after it has found no hold.
const permit = 5 * time.Second

// LongestStore bounds a receiver's transaction.
const LongestStore = 30 * time.Second

// ErrHeld means that a catch-up holds the receivers.
var ErrHeld = errors.New("the consumer is catching up on older messages")

// A Gate lets a receiver store while there is no hold. It costs a report and a read every five seconds, and nothing while it is not used.
type Gate struct {
	box   *outbox.Outbox
	write func(ctx context.Context, gate string)

	turn     turn // for the fields below, and so that reports are written in order
	reported string
	held     bool
	watcher  watcher

	mu     sync.Mutex
	until  time.Time
	inside int
}

// NewGate returns a closed gate. The function write writes the receiver's report, with this state of its gate.
func NewGate(o *outbox.Outbox, write func(ctx context.Context, gate string)) *Gate {
	return &Gate{box: o, write: write, turn: newTurn()}
}

// Enter returns [ErrHeld] during a hold. Otherwise the caller may store, and must then call [Gate.Leave].
func (g *Gate) Enter(ctx context.Context) error {
	if g.pass() {
		return nil
	}
	if err := g.turn.take(ctx); err != nil {
		return err
	}
	defer g.turn.give()
	if g.pass() {
		return nil
	}
	if g.held { // an open report would only delay the holder
		if err := g.look(ctx); err != nil {
			return err
		}
	}
	g.report(ctx, open)
	until := time.Now().Add(permit)
	if err := g.look(ctx); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.until = until
	g.inside++
	return nil
}

// Leave ends what [Gate.Enter] has allowed.
func (g *Gate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
}

// pass enters the gate if its permit lasts.
func (g *Gate) pass() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	ok := time.Now().Before(g.until)
	if ok {
		g.inside++
	}
	return ok
}

// look returns [ErrHeld] if there is a hold, and then answers it.
func (g *Gate) look(ctx context.Context) error {
	looking, cancel := context.WithTimeout(ctx, LongestStore)
	defer cancel()
	held, err := g.watcher.look(looking, g.box)
	if err != nil {
		return err
	}
	g.held = held
	if !held {
		return nil
	}
	g.reportIfClosed(ctx)
	return ErrHeld
}

// Report writes the receiver's report, and reports whether the gate is open. If so, write another one later.
func (g *Gate) Report(ctx context.Context) (isOpen bool) {
	if g.turn.take(ctx) != nil {
		return true
	}
	defer g.turn.give()
	g.report(ctx, g.state())
	return g.reported == open
}

// Shut ends the permit, so that the next report is closed unless a store is under way.
func (g *Gate) Shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.until = time.Time{}
}

// yield answers a hold of the gate's own receiver, without waiting for the permit's end.
func (g *Gate) yield(ctx context.Context) {
	if g.turn.take(ctx) != nil {
		return
	}
	defer g.turn.give()
	g.Shut()
	g.reportIfClosed(ctx)
}

func (g *Gate) reportIfClosed(ctx context.Context) {
	if g.reported == open && g.state() == closed {
		g.report(ctx, closed)
	}
}

func (g *Gate) report(ctx context.Context, state string) {
	g.reported = state
	g.write(ctx, state)
}

func (g *Gate) state() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inside > 0 || time.Now().Before(g.until) {
		return open
	}
	return closed
}
