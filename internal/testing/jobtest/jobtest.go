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
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// RunLong checks that each run of a job handles all that waits and returns nil. Its subtest, UntilEmpty, is [level.Long].
func RunLong(t *testing.T, target sourcetest.Target) {
	t.Helper()
	t.Run("UntilEmpty", func(t *testing.T) {
		j := newJob(t, target)
		for _, waiting := range []int{60, 0, 5} {
			j.must(j.run(waiting))
		}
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

// run publishes n messages, checks that one run handles them, and returns its error.
func (j *job) run(n int) error {
	t := j.t
	for i := range n {
		m := suite.Message(j.event.Topic, strconv.Itoa(i))
		m.Type, m.ContentType, m.Payload = j.event.Type, "application/json", []byte("1")
		await.NoError(t, "a publish", func(context.Context) error { return suite.Publish(t, j.publisher, m)[0] })
	}
	source, err := j.target.New(t.Context(), j.event.Topic)
	j.must(err)
	c, err := consumer.New(j.box, consumer.Config{
		Name: strings.ReplaceAll(j.event.Topic, ".", "-"), Source: source, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Receive: receive.Config{MaxBacklog: 20}, Relay: relay.Config{UntilEmpty: true},
	})
	j.must(err)
	var handled atomic.Int64
	consumer.Handle(c, j.event, func(context.Context, *sql.Tx, int) error {
		handled.Add(1)
		return nil
	})
	err = c.Run(t.Context())
	if got := handled.Load(); got != int64(n) {
		t.Errorf("Run handled %d of %d messages", got, n)
	}
	return err
}
