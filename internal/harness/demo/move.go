package demo

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/outbox-suite/outbox"
)

// MoveReport describes the move of a service.
type MoveReport struct {
	Outbox string `json:"outbox"`
	// From and To name the engines.
	From string `json:"from"`
	To   string `json:"to"`
	// Waiting counts the messages that were ready when the move began.
	Waiting int64 `json:"waiting"`
	// Refused reports whether the old database refused a producer afterwards.
	Refused bool `json:"refused"`
}

// move moves v to the target database while its writers are stopped. `outbox move` copies the outbox,
// and the service copies its own tables.
func (s *shopDemo) move(ctx context.Context, v *service) (MoveReport, error) {
	from, to := v.demo, s.target
	e, err := from.collect(ctx)
	if err != nil {
		return MoveReport{}, err
	}
	r := MoveReport{Outbox: v.name, From: from.shop.Dialect().Name(), To: to.shop.Dialect().Name(), Waiting: e.left.Ready}
	cmd := exec.CommandContext(ctx, s.Program, "move", "--prefix", from.prefix) //nolint:gosec // the program is this one
	cmd.Env = append(withoutOutboxVars(os.Environ()), "OUTBOX_DSN="+from.dsn, "OUTBOX_TO_DSN="+to.dsn)
	if out, err := cmd.CombinedOutput(); err != nil {
		return r, fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
	}
	err = from.shop.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		return from.change(ctx, tx, planned{order: 1, fate: rollsBack})
	})
	r.Refused = errors.Is(err, outbox.ErrMoved)
	if !r.Refused && !errors.Is(err, errRollsBack) {
		return r, err
	}
	v.demo = to
	return r, to.restore(ctx, e)
}

// restore creates the producer's tables with the content of e.
func (d *demo) restore(ctx context.Context, e evidence) error {
	if err := d.createTables(ctx, d.shop.DB()); err != nil {
		return err
	}
	if err := d.fill(ctx, d.plan()); err != nil {
		return err
	}
	return d.shop.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		for order, revision := range e.orders {
			if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE %s_orders SET revision = %d WHERE id = %d", d.prefix, revision, order)); err != nil {
				return err
			}
		}
		for _, c := range e.journal {
			if err := d.journal(ctx, tx, c); err != nil {
				return err
			}
		}
		return nil
	})
}
