package main

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A topic is a source that connects after a second. It then delivers twice a second, and counts every five seconds.
type topic struct {
	backlog int  // the messages that wait at the start
	traffic int  // those that arrive before each delivery
	stuck   int  // those that it counts and never delivers
	fails   bool // only its first count works
}

func (topic) String() string { return "topic" }

func (t topic) Receive(ctx context.Context, sink receive.Sink) error {
	waiting, sent := t.backlog, 0
	for tick, delay := 0, time.Second; ; tick, delay = tick+1, 500*time.Millisecond {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(delay):
		}
		waiting += t.traffic
		switch {
		case tick%10 != 0:
		case tick > 0 && t.fails:
			sink.Waiting(-1)
		default:
			sink.Waiting(int64(waiting + t.stuck))
		}
		var batch []receive.Delivery
		for ; waiting > 0 && len(batch) < 5; waiting-- {
			batch = append(batch, delivery(paid.Type, Entry{fmt.Sprint("payer ", sent), sent}))
			sent++
		}
		if err := sink.Store(ctx, batch); err != nil {
			return err
		}
	}
}

// A job is a consumer with UntilEmpty.
type job struct {
	*consumer.Consumer
	handled atomic.Int64
}

func newJob(box *outbox.Outbox, source receive.Source) *job {
	j := new(job)
	j.Consumer = must(consumer.New(box, consumer.Config{
		Name: "billing", Source: source,
		Receive: receive.Config{Plain: true},
		Relay:   relay.Config{UntilEmpty: true},
	}))
	consumer.Handle(j.Consumer, paid, func(context.Context, *sql.Tx, Entry) error {
		j.handled.Add(1)
		return nil
	})
	return j
}

// run reports how the job ends, and whether it has handled the messages that waited at its start.
func (j *job) run(ctx context.Context, name string, waited int) {
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second)
	defer cancel()
	err := j.Run(ctx)
	report(name+" succeeds", err == nil)
	report(name+" ends before its deadline", ctx.Err() == nil)
	report(name+" handles what waited", j.handled.Load() >= int64(waited))
}

func jobWithBacklog(ctx context.Context, box *outbox.Outbox) {
	newJob(box, topic{backlog: 120}).run(ctx, "a job with a backlog", 120)
}

func jobUnderTraffic(ctx context.Context, box *outbox.Outbox) {
	newJob(box, topic{backlog: 20, traffic: 1}).run(ctx, "a job under traffic", 20)
}

func jobWithStuckBacklog(ctx context.Context, box *outbox.Outbox) {
	newJob(box, topic{stuck: 7}).run(ctx, "a job with a stuck backlog", 0)
}

func jobWithFailedCount(ctx context.Context, box *outbox.Outbox) {
	newJob(box, topic{fails: true}).run(ctx, "a job whose count fails", 0)
}

// jobWithoutCount handles what an earlier run has stored. Its source takes webhooks, and so cannot count.
func jobWithoutCount(ctx context.Context, box *outbox.Outbox) {
	const stored = 10
	j := newJob(box, must(webhook.NewSource(webhook.SourceConfig{Unsigned: true})))
	earlier, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	check(j.Receiver().Run(earlier, topic{backlog: stored}))
	j.run(ctx, "a job without a count", stored)
}
