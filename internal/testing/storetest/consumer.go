package storetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// checkConsumer runs a receiver and handlers with only the roles relay and consumer. Its messages include
// a repeat, garbage, a revision, a passing error and a loss. A relay and an operator must see its report.
func (f *Fixture) checkConsumer(as As) {
	open := func(roles ...conformance.Role) *outbox.Outbox {
		return f.Box(f.Role(as, roles...).DB)
	}
	event := func(id, more string) receive.Delivery {
		return receive.Delivery{ID: id, Topic: "t", Body: fmt.Appendf(nil, `{"specversion":"1.0","source":"/s","id":%q,"type":"y","partitionkey":"k","data":1%s}`, id, more)}
	}
	var log strings.Builder // the handler locks it
	box := open(conformance.Relay, conformance.Consumer)
	c, err := consumer.New(box, consumer.Config{
		Name: "billing", Revisions: true, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Source: once{event("a", `,"revision":1`), event("b", ""), event("b", ""), {ID: "c", Topic: "t", Body: []byte("garbage")}},
		Relay:  relay.Config{RetryMin: time.Millisecond, RetryMax: time.Millisecond, PollMax: 50 * time.Millisecond},
	})
	f.OK(err)
	var calls atomic.Int64
	consumer.Handle(c, outbox.Event[int]{Type: "y"}, func(context.Context, *sql.Tx, int) error {
		if calls.Add(1) == 1 {
			return errors.New("not yet")
		}
		return nil
	})
	ctx, stop := context.WithCancel(f.Context())
	defer stop()
	running := f.start(func() (bool, error) { return true, c.Run(ctx) })
	f.Await("two handled messages and a dead one", func() bool {
		s, err := box.Stats(ctx)
		f.OK(err)
		return calls.Load() >= 3 && s.Dead == 1 && s.Ready+s.Retry+s.Held == 0
	})
	for _, role := range []conformance.Role{conformance.Relay, conformance.Operator} {
		reader := open(role)
		await.NoError(f, "the receiver's report", func(ctx context.Context) error {
			list, err := reader.Receivers(ctx)
			if err == nil && len(list) != 1 {
				err = fmt.Errorf("the %s sees %+v", role, list)
			}
			return err
		})
	}
	operator := open(conformance.Operator)
	await.NoError(f, "the loss", func(ctx context.Context) error {
		seen, err := statusreport.ReadConsumer(ctx, operator)
		if err == nil && len(seen.Losses) != 1 {
			err = fmt.Errorf("the operator sees %+v", seen)
		}
		return err
	})
	garbage, err := box.Parked(ctx, outbox.Filter{States: []string{outbox.Dead}}, 0, 1)
	f.OK(err)
	_, err = box.Requeue(ctx, outbox.Filter{All: true}, 0)
	f.OK(err)
	f.Await("the garbage to be decoded again", func() bool {
		s, err := box.Stats(ctx)
		f.OK(err)
		return c.Receiver().State().Undecodable == 2 && s.Dead == 1 && s.Ready+s.Retry == 0
	})
	trail, err := statusreport.Follow(ctx, operator, garbage[0].ID)
	f.OK(err)
	f.Is("states of the garbage and its replacement", len(trail), 2)
	stop()
	f.result(running)
	state := c.Receiver().State()
	f.Is("stored, undecodable, keys with a revision", []any{state.Stored, state.Undecodable, f.Count(`SELECT COUNT(*) FROM {progress}`)}, "[2 2 1]")
	if strings.Contains(log.String(), "--grants") || strings.Contains(log.String(), "cannot look") {
		f.Errorf("the consumer lacks a privilege:\n%s", &log)
	}
}

// once is a source that passes its deliveries in one batch, and reports a loss.
type once []receive.Delivery

// Receive implements [receive.Source].
func (o once) Receive(ctx context.Context, sink receive.Sink) error {
	err := errors.Join(sink.Store(ctx, o), receive.MemoryOf(sink).Lost(ctx, receive.Loss{ID: "1", Topic: "t", Reason: "trimmed"}))
	if err == nil {
		<-ctx.Done()
	}
	return err
}

// String implements [receive.Source].
func (once) String() string { return "a list" }
