package receive

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/lookout"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// This file keeps the backlog within its limit. Each instance may exceed it by a tenth and a batch.
//
// Only messages that wait for their turn count. A message in the state held counts only if its key's first does. So a
// blocked key or type never stops the others. But the limit does not bound a handler that is throttled or often
// unavailable: such a handler must wait for a rate limiter of its own.
//
// Messages that do not count can still fill the backlog for a while. An unavailable handler's do until the relay has set
// them aside, which begins after five failed calls in a row. A message that becomes its key's first during an outage
// counts until the circuit breaker lets it through. After an outage or a pause, a key's held messages count again once
// its first message is handled.
//
// While about MaxBacklog messages or more are parked, each count reads them all. So a very low limit, which makes counts
// frequent, slows the receiver during a long outage.

// countTimeout is how long messages wait for a count, unless the backlog was full.
const countTimeout = 5 * time.Second

// reserve takes room for n messages. It counts the backlog only after a tenth of the limit was stored.
// If that fails, the last count still decides whether the backlog is full.
func (r *Receiver) reserve(ctx context.Context, n int) error {
	r.mu.Lock()
	full := r.state.Full
	due := r.room <= 0 && (full || !time.Now().Before(r.countAt))
	r.room -= n
	r.mu.Unlock()
	if !due {
		return nil
	}
	began := time.Now()
	room, err := r.countRoom(ctx, full)
	if err != nil && (full || ctx.Err() != nil) {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.countAt = time.Now().Add(4 * time.Since(began)) // counts that hang leave most of the time for storing
		if time.Since(r.uncountedAt) >= logEvery {
			r.uncountedAt = time.Now()
			r.log.WarnContext(ctx, "receiver cannot count its backlog, which may pass its limit", "error", err)
		}
		return nil
	}
	r.room = room - n
	r.state.Full = room <= 0
	if r.state.Full {
		r.logFull(ctx)
		return errFull
	}
	r.logRoom(ctx, room)
	return nil
}

// limitLog is what the log has said about the limit.
type limitLog struct {
	saysFull bool
	warnedAt time.Time
	fullAt   time.Time // the last count that found no room
}

// logFull logs that the backlog has reached its limit, at most once a minute. The caller holds the lock.
func (r *Receiver) logFull(ctx context.Context) {
	l := &r.limitLog
	l.fullAt = time.Now()
	if l.saysFull || time.Since(l.warnedAt) < logEvery {
		return
	}
	l.saysFull = true
	l.warnedAt = time.Now()
	remedy := shell.Address("see `outbox status`; start a relay if none runs, speed up a slow handler, or raise MaxBacklog (--max-backlog)", shell.Selector(r.outbox.Tables()))
	r.log.WarnContext(ctx, "backlog is at its limit, so all types wait", "limit", r.cfg.MaxBacklog, "remedy", remedy)
}

// logRoom logs that the backlog has left its limit. The caller holds the lock.
func (r *Receiver) logRoom(ctx context.Context, room int) {
	l := &r.limitLog
	// A slow handler makes a little room all the time, which the next batch takes.
	brief := room <= r.cfg.MaxBacklog/10 && time.Since(l.fullAt) < reportEvery
	if !l.saysFull || r.state.Full || brief {
		return
	}
	l.saysFull = false
	r.log.InfoContext(ctx, "backlog is below its limit again", "limit", r.cfg.MaxBacklog)
}

// countRoom returns how many messages may be stored before the next count.
func (r *Receiver) countRoom(ctx context.Context, wasFull bool) (int, error) {
	wait := countTimeout
	if wasFull {
		wait = timeout
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	stats, limit, err := r.counts.Stats(ctx, r.engine, r.outbox.DB(), int64(r.cfg.MaxBacklog))
	if err != nil {
		return 0, r.wrap("count the backlog", err)
	}
	most := r.cfg.MaxBacklog/10 + 1
	room := limit - stats.Ready
	if room > 0 && room-stats.Retry-stats.Held < int64(most) { // otherwise the parked messages cannot matter
		parked, err := lookout.ParkedBacklog(ctx, r.engine, r.outbox.DB(), stats)
		if err != nil {
			return 0, r.wrap("count the backlog", err)
		}
		room -= parked
	}
	return min(int(room), most), nil
}
