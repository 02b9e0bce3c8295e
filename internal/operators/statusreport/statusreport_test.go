package statusreport_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

// slow is a driver that connects slowly, in virtual time, and ignores contexts.
type slow struct {
	driver.Conn
	delay time.Duration
}

func (s slow) Connect(context.Context) (driver.Conn, error) { time.Sleep(s.delay); return s, nil }
func (slow) Driver() driver.Driver                          { return nil }
func (slow) Close() error                                   { return nil }

func TestSilenceStaysLocal(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		silent, alive := sql.OpenDB(slow{delay: time.Hour}), sql.OpenDB(slow{})
		defer silent.Close()
		defer alive.Close()
		const locked, broken = 1, 3 // outboxes of the server that is alive
		pools, start := slices.Repeat([]*sql.DB{silent, alive}, 1000), time.Now()
		statusreport.Each(pools, func(i int, s *statusreport.Server) {
			hangs := pools[i] == silent || i == locked
			got, err := statusreport.Ask(t.Context(), s, time.Second, func(context.Context) (int, error) {
				if hangs {
					time.Sleep(time.Hour)
				}
				if i == broken {
					return i, errors.New("no such table")
				}
				return i, nil
			})
			if took := time.Since(start); (err != nil) != (hangs || i == broken) || took > 2*time.Second || !hangs && (got != i || took > 0) {
				t.Errorf("outbox %d: got %d, %v after %v; want its number at once, or an error within 2s if it is broken or hangs", i, got, err, took)
			}
		})
		time.Sleep(2 * time.Hour) // let the abandoned calls end
	})
}

func TestWorstFirst(t *testing.T) {
	list := []statusreport.Condition{
		{Err: errors.New("refused")},
		{Err: outbox.ErrNotReady},
		{Subscribers: subscribers(outbox.Subscriber{}, outbox.Subscriber{Overrun: true})},
		{Subscribers: subscribers(outbox.Subscriber{Lag: 6 * time.Hour}, outbox.Subscriber{Lag: 9 * time.Hour})},
		{Subscribers: subscribers(outbox.Subscriber{Lag: 7 * time.Hour}), Stats: outbox.Stats{OldestReady: time.Minute + time.Second}},
		{Stats: outbox.Stats{OldestReady: time.Hour}},
		{Stats: outbox.Stats{Retry: 1}, Waits: statusreport.Waits{{State: outbox.Retry, Age: 3 * time.Minute}}},
		{Stats: outbox.Stats{OldestReady: 2 * time.Minute, Dead: 9}},
		{Stats: outbox.Stats{Dead: 2}},
		{Stats: outbox.Stats{Dead: 1, OldestReady: time.Second}},
		{Stats: outbox.Stats{Retry: 5}},
		{Warnings: []string{"old schema"}},
		{Controls: statusreport.Controls{List: []outbox.Control{{Paused: true}}}},
		{Err: statusreport.ErrPending},
		{Stats: outbox.Stats{Ready: 100}, Subscribers: subscribers(outbox.Subscriber{Lag: 4 * time.Hour, LastRead: time.Hour})},
	}
	for i, better := range list[1:] {
		if statusreport.Compare(list[i], better) >= 0 {
			t.Errorf("Compare does not rank %+v as worse than %+v", list[i], better)
		}
	}
}
