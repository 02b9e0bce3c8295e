package move

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// span returns the part of a source's table that is copied.
func (s *state) span(table dialect.Table) dialect.Span {
	switch table {
	case dialect.ReadyTable:
		return dialect.Span{Table: table, Before: s.Cut.Seq + 1}
	case dialect.ParkedTable:
		return dialect.Span{Table: table, Before: s.Cut.Pos + 1}
	case dialect.DoneTable:
		return dialect.Span{Table: table, From: s.Since}
	default:
		return dialect.Span{Table: table}
	}
}

// measure counts the rows that a source with the given state has to hand over.
func (m *mover) measure(ctx context.Context, s *state) (err error) {
	m.totals = make([]int64, len(tables))
	for i := 0; i < len(tables) && err == nil; i++ {
		m.totals[i], err = m.from.count(ctx, s.span(tables[i]))
	}
	return err
}

// copy copies the rows that the target does not have yet.
func (m *mover) copy(ctx context.Context) error {
	err := m.measure(ctx, &m.from.state)
	for err == nil && m.to.Tables < len(tables) {
		err = m.copyTable(ctx)
	}
	return err
}

// copyTable copies the rest of the next table.
func (m *mover) copyTable(ctx context.Context) error {
	to, table := m.to, tables[m.to.Tables]
	span := m.from.span(table)
	m.progress("", 0)
	check, err := get(ctx, to, to.db.Checker)
	if err != nil {
		return err
	}
	err = m.from.scan(ctx, span, to.After, func(records []dialect.Record) error {
		if err := fits(check, table, records); err != nil {
			return err
		}
		if table == dialect.ReadyTable && to.After == nil {
			if err := m.shift(ctx, records[0].Seq); err != nil {
				return err
			}
		}
		err := to.writeAll(ctx, records, func(some []dialect.Record) dialect.Change {
			to.After = place(&some[len(some)-1])
			to.Rows += int64(len(some))
			to.Report.add(table, some)
			for i := range some {
				m.convert(table, &some[i])
				to.Highest = max(to.Highest, some[i].Seq)
			}
			return dialect.Change{Table: table, Insert: some}
		})
		if err == nil {
			m.advance(table, to.Rows)
		}
		return err
	})
	if err != nil {
		return err
	}
	to.Tables, to.Rows, to.After = to.Tables+1, 0, nil
	return to.save(ctx)
}

// shift prepares the target for the ready messages, whose smallest seq is lowest. They keep their seqs, unless the
// target has already used those numbers. In that case the seqs are shifted up, because a relay on the target may have a
// higher floor and would skip them. Once the lowest message is copied, no floor can rise above it.
func (m *mover) shift(ctx context.Context, lowest int64) error {
	if m.to.engine.Sweeper != nil {
		last, err := get(ctx, m.to, m.to.db.LastSeq)
		if err != nil {
			return err
		}
		m.to.Shift = max(0, last+1-lowest)
	}
	return m.to.do(ctx, m.to.db.AllowSeq)
}

// convert turns a source's record into the target's.
func (m *mover) convert(table dialect.Table, r *dialect.Record) {
	if table != dialect.ReadyTable && table != dialect.ParkedTable && table != dialect.DoneTable {
		return
	}
	if lanes := m.to.box.Tables().Lanes; r.HasKey {
		r.Lane = int64(dialect.LaneOfKey(r.KeyHash, lanes))
	} else {
		var id [16]byte
		copy(id[:], r.ID)
		r.Lane = int64(dialect.LaneOfID(id, lanes))
	}
	// Some engines require a seq even for a dead message that was never ready.
	if r.State == dialect.Dead && r.Seq == 0 {
		r.Seq = m.from.LastSeq + r.Pos
	}
	if r.Seq != 0 {
		r.Seq += m.to.Shift
	}
}

// raiseSeq makes the target's future seqs higher than every seq that the source has assigned.
func (m *mover) raiseSeq(ctx context.Context) error {
	if m.from.Forward {
		return m.to.raiseSeq(ctx, m.highest()+spareSeqs)
	}
	return m.to.raiseSeq(ctx, m.highest())
}

func (m *mover) highest() int64 { return max(m.to.Highest, m.from.LastSeq) }
