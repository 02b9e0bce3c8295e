package ui

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

const (
	// linger is how long a page view waits for the outboxes to be read. Later results appear in the next view.
	linger = 2 * time.Second
	// restPerOutbox is the pause between two reads of a pool, per outbox. With 1,000 outboxes the pause is 30 seconds.
	restPerOutbox = 30 * time.Millisecond
	// stale is the age from which old readings are no longer shown.
	stale = 2 * time.Minute
)

// reading is the condition of an outbox at one moment.
type reading struct {
	statusreport.Condition
	Server string
	Oldest time.Duration // the age of the oldest waiting message, even if a pause explains it
	Limit  int64         // where the counts stopped
	Relays sql.Null[int] // those that send heartbeats; null if they cannot be listed
	// Reason is the most frequent reason of failed messages.
	Reason string
	at     time.Time
}

// Unserved reports whether the outbox is known to have no relay.
func (r reading) Unserved() bool { return r.Relays.Valid && r.Relays.V == 0 }

// round is one pass that reads all outboxes of a pool.
type round struct {
	began time.Time
	done  chan struct{}
	ended time.Time // guarded by Shop.mu; zero until done
}

// refresh starts a round for each pool that is due, and gives the rounds a moment to finish.
func (s *Shop) refresh(ctx context.Context, members []*member) {
	byPool := make(map[*sql.DB][]*member)
	for _, m := range members {
		if m.Err == nil {
			byPool[m.Outbox.DB()] = append(byPool[m.Outbox.DB()], m)
		}
	}
	rounds := make(map[*sql.DB]*round, len(byPool))
	s.mu.Lock()
	for db, list := range byPool {
		r := s.rounds[db]
		if r == nil || r.rested(max(fresh, restPerOutbox*time.Duration(len(list)))) {
			if r == nil || r.rested(stale) {
				for _, m := range list {
					m.last.Store(nil)
				}
			}
			r = &round{began: time.Now(), done: make(chan struct{})}
			go s.run(context.WithoutCancel(ctx), r, list)
		}
		rounds[db] = r
	}
	s.rounds = rounds
	s.mu.Unlock()
	for _, r := range rounds {
		select {
		case <-r.done:
		case <-time.After(linger - time.Since(r.began)):
		}
	}
}

// rested reports whether r ended more than d ago.
func (r *round) rested(d time.Duration) bool { return !r.ended.IsZero() && time.Since(r.ended) > d }

func (s *Shop) run(ctx context.Context, r *round, members []*member) {
	askAll(ctx, s, members, patience, (*Page).read, func(i int, got reading, err error) {
		got.Err, got.at = err, time.Now()
		members[i].last.Store(&got)
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	r.ended = time.Now()
	close(r.done)
}

// read takes a reading, which also adds a sample to the charts.
func (p *Page) read(ctx context.Context) (reading, error) {
	now, err := p.sample(ctx)
	if err != nil {
		return reading{}, cmp.Or(p.box.Check(ctx), err) // the error of Check has a remedy
	}
	found, problems, warnings := p.inspect(ctx)
	r := reading{Condition: statusreport.Condition{Stats: now.stats, Waits: now.waits, Problems: problems, Warnings: warnings, Consumer: p.consumer(ctx, now.stats)}, Server: found.Server, Limit: now.limit}
	if r.State() == statusreport.Moved {
		r.Stats, r.Waits, r.Consumer = outbox.Stats{}, nil, statusreport.Consumer{}
		return r, nil
	}
	r.Oldest = now.oldest.Age
	relays, err := p.box.Relays(ctx) // the outbox's own page shows the error
	r.Relays = sql.Null[int]{V: len(relays), Valid: err == nil}
	r.Controls, err = statusreport.ReadControls(ctx, p.box, now.stats, now.waits)
	if err != nil {
		return reading{}, err
	}
	r.Subscribers = p.subscribers(ctx)
	r.InTurn = statusreport.ReadInTurn(ctx, p.box, now.stats)
	if r.Dead+r.Retry > 0 {
		newest, err := p.viewReasons(ctx)
		if err != nil {
			return reading{}, err
		}
		minor := func(a dialect.ParkedReason) bool {
			return a.State == outbox.Shelved || r.Dead > 0 && a.State != outbox.Dead || !frozen.ShowsFailure(a.Reason)
		}
		for i := range newest.All {
			newest.All[i].Type = "" // a reason that several types share counts once
		}
		rows := reasons(slices.DeleteFunc(newest.All, minor))
		if len(rows) > 0 {
			r.Reason = rows[0].Reason
		}
	}
	return r, nil
}

// reading returns the latest reading of m.
func (m *member) reading() reading {
	if r := m.last.Load(); r != nil {
		return *r
	}
	return reading{Condition: statusreport.Condition{Err: cmp.Or(m.Err, statusreport.ErrPending)}, at: time.Now()}
}
