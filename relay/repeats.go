package relay

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// lineKind identifies log lines that count as repeats of each other. It holds no user's text, so there are few kinds.
type lineKind struct {
	level           slog.Level
	message, detail string
}

// Values of lineKind.detail, for failures during a database outage and for a breaker that closes.
const inOutage, recovery = "outage", "recovery"

// repeats condenses the lines of each kind to one a minute.
type repeats struct {
	mu       sync.Mutex
	log      *slog.Logger
	lines    []repeated // ordered by last occurrence, so that the log ends with the current state
	began    time.Time  // the start of the current minute
	stopping bool
}

type repeated struct {
	lineKind
	count int   // repeats that are not reported yet
	args  []any // the attributes of the latest repeat
}

// add logs a line, at debug level if it is a repeat. It reports whether it is the first.
func (r *repeats) add(k lineKind, args ...any) (first bool) { return r.addLine(k, false, args...) }

// addLine is like add. If own is set, the budget has paid for the line, so it counts as no repeat.
func (r *repeats) addLine(k lineKind, own bool, args ...any) (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	line := repeated{k, 0, args}
	level := k.level
	i := slices.IndexFunc(r.lines, func(l repeated) bool { return l.lineKind == k })
	switch {
	case i >= 0 && own:
		line = r.lines[i]
		r.lines = slices.Delete(r.lines, i, i+1)
	case i >= 0:
		line.count = r.lines[i].count + 1
		level = slog.LevelDebug
		r.lines = slices.Delete(r.lines, i, i+1)
	case len(r.lines) == 0:
		r.began = time.Now()
	case k.detail == recovery:
		r.flush() // report pending failures first, so that they do not appear after the recovery
	}
	r.lines = append(r.lines, line)
	r.log.Log(context.Background(), level, k.message, args...)
	return i < 0
}

// report logs the counts of repeats once a minute. It also does so if e is nil, or may be the
// run's last event.
func (r *repeats) report(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	due := e == nil
	switch e.(type) {
	case Started, Stopping:
		r.stopping = e == Stopping{}
		due = true
	case Released, LeaseLost, Erred:
		due = r.stopping
	}
	if len(r.lines) > 0 && time.Since(r.began) >= time.Minute {
		r.lines = slices.DeleteFunc(r.lines, func(l repeated) bool { return l.count == 0 })
		r.began = time.Now()
		due = true
	}
	if due {
		r.flush()
	}
}

func (r *repeats) flush() {
	for i, l := range r.lines {
		if l.count > 0 {
			r.lines[i].count = 0
			if l.detail == inOutage {
				l.message = "database is still failing"
			}
			r.log.Log(context.Background(), l.level, l.message, append([]any{"repeats", l.count}, l.args...)...)
		}
	}
}

func (r *repeats) forget(detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = slices.DeleteFunc(r.lines, func(l repeated) bool { return l.detail == detail })
}

// outage follows a database outage from its first failure to its end.
type outage struct {
	mu       sync.Mutex
	began    time.Time
	failures int
	inTurn   bool // polls work but a lane's operations fail, as on a read-only server; only a settle ends this
}

// fail counts a failure. It returns log attributes that describe the outage, or nil for the first failure.
func (o *outage) fail(op string) []any {
	o.mu.Lock()
	defer o.mu.Unlock()
	inTurn := slices.Contains([]string{"claim", "surface", "read due", "read ready", "settle"}, op)
	o.failures++
	if o.failures == 1 {
		o.began = time.Now()
		o.inTurn = inTurn
		return nil
	}
	o.inTurn = inTurn || o.inTurn && op != "poll"
	return []any{"for", time.Since(o.began).Round(time.Millisecond), "failures", o.failures}
}

// succeed records a successful poll or settle. If that ends an outage, it returns log attributes that describe it.
func (o *outage) succeed(settle bool) (args []any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.failures > 0 && (settle || !o.inTurn) {
		args = []any{"after", time.Since(o.began).Round(time.Millisecond), "failures", o.failures}
		o.failures = 0
	}
	return args
}
