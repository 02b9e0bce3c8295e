package donelog

import (
	"context"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// A Subscribed is one of a consumer's positions in a log.
type Subscribed struct {
	position.Position
	// Read is the pos up to which the consumer has stored its topic. It is -1 while the subscriber has yet to find its place
	// again, as after a restore or a move.
	Read int64
}

// Positions returns those of a consumer's positions that are in this log.
func (l *Log) Positions(ctx context.Context, of position.Snapshot) (list []Subscribed, _ error) {
	var own []position.Position
	for key, p := range of.Positions {
		if key.Broker == position.Subscription && key.Partition != position.Aside {
			own = append(own, p)
		}
	}
	if len(own) == 0 {
		return nil, nil
	}
	err := l.read(ctx, func(ctx context.Context) error {
		list = nil
		log, err := control.ReadLog(ctx, l.engine, l.db)
		if err != nil || !log.Enabled() {
			return err
		}
		cuts, err := control.ReadCuts(ctx, l.engine, l.db)
		rows := make(map[int64]Place) // most topics have the same position
		for i := 0; i < len(own) && err == nil; i++ {
			if own[i].Incarnation != position.Name(log.ID) {
				continue
			}
			pos, at, generation := own[i].Subscribed()
			if _, known := rows[pos]; !known {
				rows[pos], err = l.tables.Through(ctx, pos)
			}
			if place := (Place{Pos: pos, At: at}); generation != log.Generation || rows[pos] != place && cuts[generation] != place {
				pos = -1
			}
			list = append(list, Subscribed{own[i], pos})
		}
		return err
	})
	return list, err
}

// LastPos returns the highest pos, or 0.
func (l *Log) LastPos(ctx context.Context) (pos int64, _ error) {
	err := l.read(ctx, func(ctx context.Context) (err error) {
		pos, err = l.tables.LastPos(ctx)
		return err
	})
	return pos, err
}
