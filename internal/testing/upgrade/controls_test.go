//go:build unix

package upgrade

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/move"
)

// control pauses a topic and paces another, while only the current relay runs. It leaves a shelved message in each,
// one held behind the paused one, and an expired one. It returns how many of its messages are to be delivered.
func (l *load) control(o *outbox.Outbox) int64 {
	l.t.Helper()
	ctx := l.t.Context()
	operator, err := o.As("operator", "")
	must(l.t, err)
	must(l.t, errors.Join(operator.Pause(ctx, outbox.Scope{Topic: "paused"}, 0), operator.Pace(ctx, outbox.Scope{Topic: "paced"}, 1.0/3600)))
	l.resting.Store(true) // after a migration, this takes up to 30 seconds
	// A relay that started before the list of relays existed is missing from Obedience until its next heartbeat.
	l.until("the current relay's heartbeat", func() bool {
		relays, _ := o.Relays(ctx)
		for _, r := range relays {
			if r.Owner == currentOwner {
				return true
			}
		}
		return false
	})
	l.until("the current relay to obey", func() bool {
		ob, err := o.Obedience(ctx)
		return err == nil && len(ob.Pending)+len(ob.Unaware) == 0
	})
	l.resting.Store(false)

	nth := func(key string, n int) outbox.Message {
		return outbox.Message{Topic: key, Type: "y", Key: key, Payload: fmt.Appendf(nil, `{"Key":%q,"N":%d}`, key, n)}
	}
	wanted := []outbox.Message{nth("paused", 0), nth("paused", 1), nth("paced", 0), nth("paced", 1)}
	late := nth("late", 1) // a delivery would be out of order
	late.ID, late.Deadline = [16]byte{1}, time.Now().Add(-time.Hour)
	must(l.t, o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.Enqueue(ctx, tx, append(wanted, late)...)
		return err
	}))
	l.until("shelved and expired messages", func() bool {
		// The first paced message may wait on the shelf too, but only until the relay has booked the pace.
		l.mu.Lock()
		passed := l.next["paced"] == 1
		l.mu.Unlock()
		s, _ := o.Stats(ctx)
		found, _ := o.Find(ctx, late.ID)
		return passed && s.Shelved == 2 && len(found) == 1 && found[0].State == outbox.Expired
	})
	return int64(len(wanted))
}

// finishMove lets a released program take a move up to its decision, and finishes it with the current one. The
// source has a pause, and the target has the released schema.
func (e engine) finishMove(t *testing.T, path string) {
	t.Helper()
	ctx := t.Context()
	from, to := e.site(t, ""), e.site(t, "")
	from.must(from.Migrate(ctx))
	from.ok(from.enqueue(message("paused", 0)))
	operator, err := from.As("operator", "")
	from.ok(err)
	from.ok(operator.Pause(ctx, outbox.Scope{Topic: "paused"}, 0))
	// The target cannot open until this lease has ended.
	_, _, err = from.Store().Claim(ctx, from.DB(), 0, "relay", time.Hour)
	from.ok(err)

	cmd := program{path, from.dsn}.command(t, "move", "--to", to.dsn)
	cmd.Stderr = t.Output()
	must(t, cmd.Start())
	await.True(t, "the decision", func() bool {
		var state []byte
		_ = from.DB().QueryRowContext(ctx, "SELECT state FROM outbox_move").Scan(&state) // the table comes later
		return bytes.Contains(state, []byte(`"left"`))
	})
	must(t, cmd.Process.Kill())
	_ = cmd.Wait()
	e.apply(t, from.DB(), "UPDATE outbox_lane SET served_at = 0")

	if report, err := move.Run(ctx, from.Outbox, to.Outbox, move.Config{}); err != nil || report.Ready != 1 {
		t.Fatalf("Run returned %+v, %v, want 1 ready message", report, err)
	}
	to.ok(to.Check(ctx))
	if controls, err := to.Controls(ctx); err != nil || len(controls) != 1 || !controls[0].Paused {
		t.Errorf("the target has the controls %+v, %v, want the pause", controls, err)
	}
}
