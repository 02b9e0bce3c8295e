package bench

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/sessions"
	"github.com/outbox-suite/outbox/relay"
)

const (
	steadyPause    = 25 * time.Millisecond // the loop's pause between polls
	steadyBatch    = 500                   // the loop's batch size; the same as the relay's default
	steadySessions = 16                    // more than a relay with default settings uses
)

// A dial is one of the server's counters, such as its commits.
type dial struct {
	what, unit string
	read       func(ctx context.Context, db *sql.DB) (int64, error)
}

// A stream is one side of the measure "steady". It keeps its tables and connections for all rounds.
type stream struct {
	name   string
	db     *sql.DB // only the relay or the loop uses it
	tables tables
	insert inserter
	wake   func(keys ...string)
	// start starts the relay or the loop, which passes its running total to settled.
	start func(ctx context.Context, settled func(total int64)) (stop func() error, err error)

	timed   atomic.Pointer[arrivals] // the messages whose latency is measured, or nil
	waiting int64                    // messages that are sent and not settled
	alone   []float64                // how much the producers alone add to each counter, per message
}

// publish notes the arrival of a message.
func (s *stream) publish(payload []byte) {
	if a := s.timed.Load(); a != nil {
		a.note(payload)
	}
}

// steadyRun is the state of the measure "steady".
type steadyRun struct {
	*run
	dials []dial
	cpu   bool // the sessions' threads can be found
}

// steady measures what steady traffic costs the server, and the latency that this buys.
func steady(ctx context.Context, r *run) error {
	streams, err := r.streams(ctx)
	if err != nil {
		return err
	}
	m := steadyRun{run: r}
	if err := m.choose(ctx, streams[0].db); err != nil || !m.cpu && len(m.dials) == 0 {
		return err
	}
	for _, s := range streams {
		r.progress("%s: producers alone, and a warm-up", s.name)
		if err := m.prepare(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	figures := slices.Clone(m.dials)
	if m.cpu {
		figures = append([]dial{{what: "server CPU", unit: "µs a message"}}, figures...)
	}
	figures = append(figures, dial{what: "latency, p50", unit: "ms"}, dial{what: "latency, p99", unit: "ms"})
	for _, rate := range r.scale.steady {
		clear(r.reached)
		var sides []side
		for _, s := range streams {
			sides = append(sides, side{s.name, func(ctx context.Context) ([]float64, error) { return m.round(ctx, s, rate, r.scale.paced) }})
		}
		got, err := r.rounds(ctx, min(r.opts.Rounds, r.scale.steadyRounds), fmt.Sprintf("%d/s", rate), sides...)
		if err != nil {
			return err
		}
		if least, ok := r.reached[rate]; ok {
			r.note(fmt.Sprintf("steady: the writers could not keep up with %d/s: they reached %s/s or more", rate, number(least)))
		}
		last := len(streams) - 1
		for i, s := range streams[:last] {
			for j, f := range figures {
				r.emit(row{
					what: fmt.Sprintf("%d/s, %s: %s", rate, s.name, f.what), unit: f.unit, less: true,
					ours: got[i][j], against: "loop every 25 ms", base: got[last][j],
				})
			}
		}
	}
	return nil
}

// streams returns three streams: a relay that polls, a relay that gets wake-ups, and the loop.
func (r *run) streams(ctx context.Context) ([]*stream, error) {
	t, err := r.loopTables(ctx)
	if err != nil {
		return nil, err
	}
	var all []*stream
	for i, name := range []string{"polling", "woken"} {
		producer, err := r.outbox(ctx)
		if err != nil {
			return nil, err
		}
		o, err := r.again(ctx, producer, i+1)
		if err != nil {
			return nil, err
		}
		s := &stream{name: name, db: o.DB(), tables: t, insert: enqueueIn(producer)}
		if name == "woken" {
			s.wake = o.WakeKeys
		}
		s.start = func(ctx context.Context, settled func(int64)) (func() error, error) {
			return r.start(ctx, fleet{outbox: o, relays: 1, shared: true, settled: settled, publisher: ordered(func(messages []relay.Message) {
				for i := range messages {
					s.publish(messages[i].Payload)
				}
			})})
		}
		all = append(all, s)
	}
	db, err := r.pool(ctx, len(all)+1)
	if err != nil {
		return nil, err
	}
	s := &stream{name: "loop", db: db, tables: t, insert: r.insertIn(t)}
	s.start = func(ctx context.Context, settled func(int64)) (func() error, error) {
		l := r.loop(db, t, steadyBatch, r.base.Update)
		l.pause, l.marked, l.publish = steadyPause, settled, s.publish
		return l.start(ctx), nil
	}
	return append(all, s), nil
}

// choose finds out which figures the server can provide, and adds a note about the missing ones.
func (m *steadyRun) choose(ctx context.Context, db *sql.DB) error {
	missing := func(what string, err error) {
		why := "the engine does not report it"
		if err != nil {
			why = err.Error()
		}
		m.note(fmt.Sprintf("steady: no figure for %s: %s", what, why))
	}
	var err error
	if m.base.Thread != "" {
		_, err = m.threads(ctx, db)
		m.cpu = err == nil
	}
	if !m.cpu {
		missing("server CPU", err)
	}
	for _, d := range []dial{{"commits", "a message", m.base.Commits}, {"log bytes", "B a message", m.base.LogBytes}} {
		if d.read == nil {
			missing(d.what, nil)
		} else if _, err := d.read(ctx, db); err != nil {
			missing(d.what, err)
		} else {
			m.dials = append(m.dials, d)
		}
	}
	return context.Cause(ctx)
}

// threads opens all connections that the pool will need, and finds their threads.
func (m *steadyRun) threads(ctx context.Context, db *sql.DB) (*sessions.Threads, error) {
	n := max(steadySessions, db.Stats().OpenConnections)
	if most := db.Stats().MaxOpenConnections; most > 0 {
		n = min(n, most)
	}
	var all []sessions.Session
	for range n {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		defer conn.Close() //nolint:errcheck // it goes back to the pool
		all = append(all, func() (id int64, err error) {
			err = conn.QueryRowContext(ctx, m.base.Thread).Scan(&id)
			return id, err
		})
	}
	return sessions.Find(ctx, os.DirFS("/proc"), all)
}

// prepare measures the producers alone, and then warms the stream up.
func (m *steadyRun) prepare(ctx context.Context, s *stream) error {
	rate := m.scale.steady[0]
	committed, moved, err := m.send(ctx, s, rate, m.scale.paced/2)
	if err != nil {
		return err
	}
	for _, d := range moved {
		s.alone = append(s.alone, d/float64(len(committed)))
	}
	_, err = m.round(ctx, s, rate, m.scale.paced/4)
	return err
}

// send commits messages at the stream's rate. It returns the times of the commits, and how much each server counter grew.
func (m *steadyRun) send(ctx context.Context, s *stream, rate int, during time.Duration) (committed []time.Time, moved []float64, err error) {
	before := make([]int64, len(m.dials))
	for i, d := range m.dials {
		if before[i], err = d.read(ctx, m.db); err != nil {
			return nil, nil, err
		}
	}
	if committed, err = m.pace(ctx, s.tables, s.insert, s.wake, rate, during, during*5/4); err != nil {
		return nil, nil, err
	}
	s.waiting += int64(len(committed))
	for i, d := range m.dials {
		after, err := d.read(ctx, m.db)
		if err != nil {
			return nil, nil, err
		}
		moved = append(moved, float64(after-before[i]))
	}
	return committed, moved, nil
}

// round returns the costs per settled message, and then the latency. It does not measure the relay's start and stop.
func (m *steadyRun) round(ctx context.Context, s *stream, rate int, during time.Duration) (figures []float64, err error) {
	threads := new(sessions.Threads)
	if m.cpu {
		if threads, err = m.threads(ctx, s.db); err != nil {
			return nil, err
		}
	}
	settled := newTally("message was settled")
	stop, err := s.start(ctx, settled.add)
	if err != nil {
		return nil, err
	}
	defer func() { err = m.stopped(stop, err) }()

	if _, _, err := m.send(ctx, s, rate, during/8); err != nil {
		return nil, err
	}
	if err := settled.await(ctx, s.waiting); err != nil { // the timed messages use the same numbers
		return nil, err
	}
	timed := newArrivals(int(float64(rate)*during.Seconds()) + 1)
	s.timed.Store(timed)
	defer s.timed.Store(nil)
	first, cpu := settled.total.Load(), threads.CPU()
	committed, moved, err := m.send(ctx, s, rate, during)
	if err != nil {
		return nil, err
	}
	if err := settled.await(ctx, first+1); err != nil {
		return nil, err
	}
	n := float64(settled.total.Load() - first)
	if m.cpu {
		figures = append(figures, (threads.CPU()-cpu).Seconds()*1e6/n)
	}
	for i, d := range moved {
		figures = append(figures, max(0, d-s.alone[i]*float64(len(committed)))/n)
	}
	err = settled.await(ctx, s.waiting)
	s.waiting = 0
	return append(figures, timed.latency(committed)...), err
}
