package move

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// produced lists the tables that producers insert into.
var produced = []dialect.Table{dialect.ReadyTable, dialect.ParkedTable}

const (
	forwardEvery = 100 * time.Millisecond
	collided     = "forwarded by a move while a message with the same id was waiting"
	// spareSeqs is the number of seqs reserved for collided messages. They go straight to the parked
	// table, where the database assigns no seq.
	spareSeqs = 1_000_000
)

// forward moves new messages to the target until Config.Forward has passed.
func (m *mover) forward(ctx context.Context) error {
	for began := time.Now(); m.from.Forward && time.Since(began) < m.cfg.Forward; backoff.Sleep(ctx, forwardEvery) {
		m.stage = Forwarding
		m.progress("", m.to.Report.Forwarded)
		if err := m.catchUp(ctx); err != nil {
			return err
		}
	}
	return nil
}

// refuseProducers extends the source's fence to inserts, which ends forwarding.
func (m *mover) refuseProducers(ctx context.Context) error {
	if !m.from.Forward {
		return nil
	}
	return m.each(m.from, func(ctx context.Context, table dialect.Table) error {
		if !slices.Contains(produced, table) {
			return nil
		}
		return m.from.db.Fence(ctx, table, dialect.MovedTo+m.from.Name, false)
	})(ctx)
}

// catchUp forwards the messages that are committed now. Like a relay, it starts every read at
// the beginning, because transactions commit out of order.
func (m *mover) catchUp(ctx context.Context) error {
	if err := m.deleteSent(ctx); err != nil {
		return err
	}
	marks, err := get(ctx, m.from, m.from.db.Marks)
	if err != nil {
		return err
	}
	for _, table := range produced {
		span := (&state{Cut: &marks}).span(table)
		for span.From = m.from.span(table).Before; span.From < span.Before; {
			records, err := m.from.read(ctx, span, nil, m.cfg.Batch)
			if err != nil {
				return err
			}
			if len(records) == 0 {
				break
			}
			check, err := get(ctx, m.to, m.to.db.Checker)
			if err != nil {
				return err
			}
			if err := m.send(ctx, table, records, check); err != nil {
				return err
			}
		}
	}
	return nil
}

// send moves records to the target. If an id is already taken, it sends them one by one.
func (m *mover) send(ctx context.Context, table dialect.Table, records []dialect.Record, check func(dialect.Table, *dialect.Record) error) error {
	if err := fits(check, table, records); err != nil {
		return fmt.Errorf("%w: raise the limit, or see docs/switch/porting.md", err)
	}
	err := m.insert(ctx, table, records, false)
	switch {
	case m.to.box.Dialect().Classify(err) != dialect.Duplicate:
		return err
	case len(records) == 1:
		return m.insert(ctx, table, records, true)
	}
	for one := range slices.Chunk(records, 1) {
		if err := m.send(ctx, table, one, check); err != nil {
			return err
		}
	}
	return nil
}

// insert adds as many records as fit one transaction to the target, and then deletes them from the source.
// The next read finds the rest. The same transaction lists the records in the target's state, so that a
// resumed move deletes them from the source instead of sending them again.
func (m *mover) insert(ctx context.Context, table dialect.Table, records []dialect.Record, dead bool) error {
	to := m.to
	_, err := to.writeSome(ctx, records, func(some []dialect.Record) dialect.Change {
		change := dialect.Change{Table: table}
		to.SentFrom = table
		for _, r := range some {
			to.Sent = append(to.Sent, dialect.Record{Lane: r.Lane, Seq: r.Seq, Pos: r.Pos, ID: r.ID})
			to.Report.Forwarded++
			m.convert(table, &r)
			if table == dialect.ReadyTable {
				r.Seq = 0
			}
			if dead {
				to.Report.Collided++
				change.Table, r.State, r.Reason = dialect.ParkedTable, dialect.Dead, []byte(collided)
				r.Seq = m.highest() + 1 + to.Report.Collided%spareSeqs
			}
			change.Insert = append(change.Insert, r)
		}
		return change
	})
	if err != nil {
		return err
	}
	to.box.Wake() //nolint:contextcheck // the signal outlives the call
	m.progress(table, to.Report.Forwarded)
	return m.deleteSent(ctx)
}

func (m *mover) deleteSent(ctx context.Context) error {
	sent := m.to.Sent
	if len(sent) == 0 {
		return nil
	}
	m.to.Sent = nil
	return m.from.writeAll(ctx, sent, func(some []dialect.Record) dialect.Change { return dialect.Change{Table: m.to.SentFrom, Delete: some} })
}
