// Package jobtest runs a consumer with UntilEmpty on a real broker, as a scheduled job does.
// It is no part of sourcetest, which must not import package consumer.
package jobtest

import (
	"context"
	"database/sql"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// RunLong checks that each run of a job handles all that waits and returns nil, also under traffic. Its subtest, UntilEmpty, is [level.Long].
func RunLong(t *testing.T, target sourcetest.Target) {
	t.Helper()
	t.Run("UntilEmpty", func(t *testing.T) {
		j := newJob(t, target)
		for _, waiting := range []int{60, 0, 5} {
			j.must(j.run(waiting))
		}
		j.traffic = true
		j.must(j.run(60))
	})
}

// RunLongUncounted is like [RunLong] for a source that cannot count. Its job handles all that waits, and ends after an idle minute.
func RunLongUncounted(t *testing.T, target sourcetest.Target) {
	t.Helper()
	t.Run("UntilEmpty", func(t *testing.T) {
		j := newJob(t, target)
		j.must(j.run(60))
	})
}

type job struct {
	t         *testing.T
	target    sourcetest.Target
	box       *outbox.Outbox
	event     outbox.Event[int]
	publisher relay.Publisher
	traffic   bool // new messages keep arriving during a run
}

func newJob(t *testing.T, target sourcetest.Target) *job {
	t.Helper()
	level.Long(t, "waits for the source's counts")
	j := &job{t: t, target: target, box: outboxtest.New(t, outbox.Config{})}
	topic, err := target.Topic(t.Context())
	j.must(err)
	j.event = outbox.Event[int]{Topic: topic, Type: "counted"}
	j.publisher, err = target.Publisher(t.Context())
	j.must(err)
	if closer, ok := j.publisher.(io.Closer); ok {
		t.Cleanup(func() { _ = closer.Close() })
	}
	return j
}

func (j *job) must(err error) {
	j.t.Helper()
	if err != nil {
		j.t.Fatal(err)
	}
}

// The payloads tell the messages that waited at a run's start from its traffic.
const waited, later = 1, 2

func (j *job) message(key, payload int) relay.Message {
	m := suite.Message(j.event.Topic, strconv.Itoa(key))
	m.Type, m.ContentType, m.Payload = j.event.Type, "application/json", []byte(strconv.Itoa(payload))
	return m
}

// startTraffic publishes up to 40 messages a second until stop.
func (j *job) startTraffic() (stop func()) {
	ctx, cancel := context.WithCancel(j.t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		for key := 0; backoff.Sleep(ctx, 25*time.Millisecond); key++ {
			suite.Publish(j.t, j.publisher, j.message(key, later))
		}
	})
	return func() {
		cancel()
		sender.Wait()
	}
}

// run publishes n messages, checks that one run handles them, and returns its error.
func (j *job) run(n int) error {
	t := j.t
	for i := range n {
		m := j.message(i, waited)
		await.NoError(t, "a publish", func(context.Context) error { return suite.Publish(t, j.publisher, m)[0] })
	}
	source, err := j.target.New(t.Context(), j.event.Topic)
	j.must(err)
	limit := 20 // less than what waits
	if j.traffic {
		limit = 1000 // enough to keep up
	}
	c, err := consumer.New(j.box, consumer.Config{
		Name: strings.ReplaceAll(j.event.Topic, ".", "-"), Source: source, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Receive: receive.Config{MaxBacklog: limit}, Relay: relay.Config{UntilEmpty: true},
	})
	j.must(err)
	var handled atomic.Int64
	consumer.Handle(c, j.event, func(_ context.Context, _ *sql.Tx, payload int) error {
		if payload == waited {
			handled.Add(1)
		}
		return nil
	})
	if j.traffic {
		defer j.startTraffic()()
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute+await.Patience)
	defer cancel()
	err = c.Run(ctx)
	if got := handled.Load(); got != int64(n) {
		t.Errorf("Run handled %d of %d messages", got, n)
	}
	return err
}
