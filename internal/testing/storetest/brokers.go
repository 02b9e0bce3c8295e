package storetest

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/publish/discard"
	"github.com/outbox-suite/outbox/publish/file"
	"github.com/outbox-suite/outbox/relay"
)

// mixLog notes whether a log has warned of different brokers.
type mixLog struct{ warned atomic.Bool }

func (l *mixLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), control.MixCause) {
		l.warned.Store(true)
	}
	return len(line), nil
}

// testDifferentBrokers starts a relay beside one with another kind of broker. Both logs and status warn until it stops.
func testDifferentBrokers(f *Fixture) {
	box := f.Box(f.DB)
	start := func(owner string, p relay.Publisher) (log *mixLog, stop func()) {
		log = new(mixLog)
		observer := relay.NewLog(box, relay.LogConfig{Logger: slog.New(slog.NewTextHandler(log, nil))})
		r, err := relay.New(box, p, relay.Config{Owner: owner, PollMax: 100 * time.Millisecond, Observer: observer})
		f.OK(err)
		ctx, cancel := context.WithCancel(f.Context())
		done := make(chan error, 1)
		go func() { done <- r.Run(ctx) }()
		stop = sync.OnceFunc(func() {
			cancel()
			f.OK(<-done)
		})
		return log, stop
	}
	warning := func() string { return control.MixWarning(f.Context(), f.Resolved(), f.DB) }

	first, stopFirst := start("first", discard.New())
	defer stopFirst()
	await.True(f, "the first relay's entries", func() bool {
		return f.Count(`SELECT COUNT(*) FROM {control}`) > 0 && f.Count(`SELECT COUNT(*) FROM {relay}`) > 0
	})
	f.Is("the warning with one relay", warning(), "")

	stream, err := file.NewStream(io.Discard, file.Config{})
	f.OK(err)
	second, stopSecond := start("zweiter é", stream)
	defer stopSecond()
	await.Text(f, warning, `"first" to discard; "zweiter é" to stdout`)
	await.True(f, "both logs to warn", func() bool { return first.warned.Load() && second.warned.Load() })

	stopSecond()
	await.True(f, "the warning to end", func() bool { return warning() == "" })

	// A relay without heartbeats counts while it holds a lane.
	_, err = control.Confirm(f.Context(), f.Resolved(), f.DB, "job", control.Follower{Brokers: control.Brokers{"kafka"}})
	f.OK(err)
	f.Is("the warning before a claim", warning(), "")
	f.Claim(0, "job")
	f.Says(warning(), `"first" to discard; "job" to kafka`)
}
