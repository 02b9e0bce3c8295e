package move

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
)

// The target numbers the done rows anew, in the order of their times. So its log is a new generation, in which each
// subscriber finds its place by the time of its position; see [donelog.Feed.Resume].

func (s *side) doneTable() *sqlrepair.Tables { return sqlrepair.New(s.engine.SQL(), s.box.DB()) }

// subscribers returns the side's log, and its subscribers if it has one.
func (s *side) subscribers(ctx context.Context) (log control.Log, list []control.Progress, _ error) {
	err := s.do(ctx, func(ctx context.Context) (err error) {
		if log, err = control.ReadLog(ctx, s.engine, s.box.DB()); log.Enabled() {
			list, err = log.Subscribers(ctx, s.engine, s.box.DB())
		}
		return err
	})
	return log, list, err
}

// checkSubscribers refuses a move after which a subscriber would miss a message, or get one out of order. It returns their number.
func (m *mover) checkSubscribers(ctx context.Context, since int64) (int64, error) {
	log, list, err := m.from.subscribers(ctx)
	if err != nil || !log.Enabled() {
		return 0, err
	}
	if err := m.checkTargetLog(ctx); err != nil {
		return 0, err
	}
	readers, err := get(ctx, m.from, func(ctx context.Context) ([]control.Progress, error) {
		return log.Readers(ctx, m.from.engine, m.from.box.DB())
	})
	if len(readers) > 0 && m.cfg.Done < 0 {
		return 0, refuse("%s may not have read the last messages when the move begins: carry the done messages of a while, or remove the subscriber", readers[0].Who())
	}
	for i := 0; i < len(readers) && err == nil; i++ {
		err = m.checkUnread(ctx, &readers[i], since)
	}
	return int64(len(list)), err
}

// checkTargetLog refuses a target that the source's subscribers could not read. It needs the target's tables.
func (m *mover) checkTargetLog(ctx context.Context) error {
	check := m.to.engine.SQL().CheckLog
	if check == nil || m.to.version < sqlstore.Newest {
		return nil
	}
	log, err := get(ctx, m.from, func(ctx context.Context) (control.Log, error) {
		return control.ReadLog(ctx, m.from.engine, m.from.box.DB())
	})
	if err != nil || !log.Enabled() {
		return err
	}
	err = m.to.do(ctx, func(ctx context.Context) error { return check(ctx, m.to.box.DB()) })
	if errors.Is(err, errors.ErrUnsupported) {
		return refuse("the source has subscribers, and they could not read the target: %w", err)
	}
	return err
}

// checkUnread checks that the rows above a position are all carried, and that their times keep the order of each lane.
func (m *mover) checkUnread(ctx context.Context, p *control.Progress, since int64) error {
	const page, remedy = 5000, "let it catch up, or remove it with outbox subscribers --remove NAME"
	tables, latest := m.from.doneTable(), make(map[int]int64)
	for after, more := p.Pos, true; more; {
		rows, err := get(ctx, m.from, func(ctx context.Context) ([]sqlrepair.LanePlace, error) { return tables.After(ctx, after, page) })
		if err != nil {
			return err
		}
		for _, row := range rows {
			if row.At < since {
				return refuse("%s has not read messages from %s, which the move would leave behind: carry all done messages, %s",
					p.Who(), time.UnixMicro(row.At).UTC().Format(time.RFC3339), remedy)
			}
			if row.At < latest[row.Lane] || row.At < p.At-donelog.LookBack.Microseconds() {
				return refuse("the source's clock was set back among the messages that %s has not read, so the target would have them out of order: %s", p.Who(), remedy)
			}
			after, latest[row.Lane] = row.Pos, row.At
		}
		more = len(rows) == page
	}
	return nil
}

// copyLog enables subscribers on the target, if the source has them. The log's entry comes last, so no subscriber reads before the rest is there.
func (m *mover) copyLog(ctx context.Context) error {
	to := m.to
	log, list, err := m.from.subscribers(ctx)
	if err != nil || !log.Enabled() {
		return err
	}
	if err := donelog.PreparePos(ctx, to.engine, to.box.DB(), 0); err != nil { // it may take longer than a step's timeout
		return err
	}
	cuts, err := m.copyCuts(ctx, log)
	if err != nil {
		return err
	}
	log.Generation++
	for i := range list {
		list[i].Overrun = list[i].IsOverrun(cuts)
		if err := m.copyProgress(ctx, list[i], log.Generation); err != nil {
			return err
		}
	}
	to.Report.Subscribers = int64(len(list))
	return to.do(ctx, func(ctx context.Context) error {
		for {
			own, err := control.ReadLog(ctx, to.engine, to.box.DB())
			if err != nil {
				return err
			}
			if ok, err := own.Replace(ctx, to.engine, to.box.DB(), log); ok || err != nil {
				return err
			}
		}
	})
}

// copyCuts tells the target which of the source's rows it lacks, so that a subscriber that needs them reports a loss.
func (m *mover) copyCuts(ctx context.Context, log control.Log) (control.Cuts, error) {
	from, to := m.from, m.to
	left, err := get(ctx, from, func(ctx context.Context) (sqlrepair.Place, error) {
		return from.doneTable().HighestBefore(ctx, from.Since)
	})
	if err != nil {
		return nil, err
	}
	cuts, err := get(ctx, from, func(ctx context.Context) (control.Cuts, error) {
		return control.ReadCuts(ctx, from.engine, from.box.DB())
	})
	if err != nil {
		return nil, err
	}
	if left.Pos > cuts[log.Generation].Pos {
		cuts[log.Generation] = left
	}
	for generation, cut := range cuts {
		if err := to.do(ctx, func(ctx context.Context) error { return control.MarkCut(ctx, to.engine, to.box.DB(), generation, cut) }); err != nil {
			return nil, err
		}
	}
	return cuts, nil
}

// copyProgress lists a subscriber on the target, before its first unread row. So the purge there waits for it.
func (m *mover) copyProgress(ctx context.Context, p control.Progress, generation int) error {
	since := p.At + 1
	err := m.from.do(ctx, func(ctx context.Context) error {
		earliest, err := m.from.doneTable().EarliestAfter(ctx, p.Pos)
		if earliest.Valid {
			since = min(since, earliest.V)
		}
		return err
	})
	if err != nil {
		return err
	}
	return m.to.do(ctx, func(ctx context.Context) (err error) {
		if p.Place, err = donelog.Seek(ctx, m.to.doneTable(), since); err != nil {
			return err
		}
		p.Generation = generation
		return p.Report(ctx, m.to.engine, m.to.box.DB())
	})
}
