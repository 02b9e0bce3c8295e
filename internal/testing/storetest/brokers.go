package storetest

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/publish/discard"
	"github.com/outbox-suite/outbox/publish/file"
	"github.com/outbox-suite/outbox/relay"
)

// testDifferentBrokers starts relays beside one with another kind of broker, and after it.
func testDifferentBrokers(f *Fixture) {
	box := f.Box(f.DB)
	run := func(ctx context.Context, p relay.Publisher, cfg relay.Config) error {
		cfg.PollMax = 100 * time.Millisecond
		r, err := relay.New(box, p, cfg)
		f.OK(err)
		return r.Run(ctx)
	}
	job := func(p relay.Publisher, takeOver string) error {
		return run(f.Context(), p, relay.Config{UntilEmpty: true, TakeOver: takeOver})
	}
	warning := func() string { return control.MixWarning(f.Context(), f.Resolved(), f.DB) }
	stream, err := file.NewStream(io.Discard, file.Config{})
	f.OK(err)

	ctx, stop := context.WithCancel(f.Context())
	defer stop()
	stopped := Go(func() error {
		return run(ctx, discard.New(), relay.Config{Owner: "erster é", Retention: 720 * time.Hour})
	})
	await.True(f, "the first relay's heartbeat", func() bool { return f.Count(`SELECT COUNT(*) FROM {relay}`) > 0 })
	f.Says(job(stream, ""), `the relay "erster é" publishes to discard, and this one to stdout`)
	f.OK(job(discard.New(), ""))
	f.Is("the warning with one relay", warning(), "")

	// A relay without heartbeats counts while it holds a lane.
	f.OK(control.Confirm(f.Context(), f.Resolved(), f.DB, "job", control.Follower{Brokers: control.Brokers{"kafka"}}))
	f.Is("the warning before a claim", warning(), "")
	lease := f.Claim(0, "job")
	f.Says(warning(), `"erster é" to discard; "job" to kafka`)
	f.OK(errors.Join(f.Store.Release(f.Context(), f.DB, lease), control.Leave(f.Context(), f.Store, f.DB, "job")))

	// A relay that takes over is ready while it waits, so that a rolling deploy goes on.
	next, err := relay.New(box, stream, relay.Config{TakeOver: "discard", PollMax: 100 * time.Millisecond})
	f.OK(err)
	nextCtx, stopNext := context.WithCancel(f.Context())
	defer stopNext()
	nextStopped := Go(func() error { return next.Run(nextCtx) })
	await.True(f, "the next relay to be ready", func() bool { return next.Ready(f.Context()) == nil })
	stop()
	f.OK(<-stopped)
	f.Insert(lettered("x")...)
	await.True(f, "the next relay to publish", func() bool { return f.Count(`SELECT COUNT(*) FROM {ready}`) == 0 })
	stopNext()
	f.OK(<-nextStopped)

	stored, err := control.ReadSettings(f.Context(), f.Store, f.DB)
	f.OK(err)
	f.Is("the stored retention", stored.Retention, 720*time.Hour)
	f.OK(stored.Bind(f.Context(), f.Store, f.DB, control.Brokers{"kafka"}))
	f.Says(job(stream, ""), "this outbox publishes to kafka", "--take-over kafka")
	f.OK(job(discard.New(), "kafka"))
	f.OK(job(stream, ""))
	f.Is("audit entries", f.Count(`SELECT COUNT(*) FROM {audit}`), 2)
}

// testHousekeeperTakesOver replaces a broker by a relay that discards, as in a switch to Debezium.
func testHousekeeperTakesOver(f *Fixture) {
	box := f.Box(f.DB)
	job := func(p relay.Publisher) error {
		r, err := relay.New(box, p, relay.Config{UntilEmpty: true, TakeOver: "kafka", PollMax: 100 * time.Millisecond})
		f.OK(err)
		return r.Run(f.Context())
	}
	bind := func() {
		stored, err := control.ReadSettings(f.Context(), f.Store, f.DB)
		f.OK(err)
		f.OK(stored.Bind(f.Context(), f.Store, f.DB, control.Brokers{"kafka"}))
	}
	leave := func(state string) {
		f.Clear()
		m := Message("a", "k")
		f.Insert(m)
		lease := f.Claim(m.Lane, "former")
		if state == dialect.Shelved {
			f.shelve(lease, 1, "a")
		} else {
			f.Park(lease, state == dialect.Dead, "a")
		}
		f.OK(f.Store.Release(f.Context(), f.DB, lease))
		f.Is("the "+state+" messages", f.Count(`SELECT COUNT(*) FROM {parked}`), 1)
	}

	for _, state := range []string{dialect.Retry, dialect.Shelved, dialect.Dead} {
		bind()
		leave(state)
		f.Says(job(discard.New()), "still wait for kafka", "run the former relay")
		f.Is("the "+state+" messages after the refusal", f.Count(`SELECT COUNT(*) FROM {parked}`), 1)
	}

	f.Clear()
	f.schedule(0, 1, time.Hour)
	f.Insert(lettered("x")...)
	f.OK(job(discard.New()))
	f.Is("the ready messages after the takeover", f.Count(`SELECT COUNT(*) FROM {ready}`), 0)

	leave(dialect.Dead)
	f.OK(job(discard.New())) // a restart takes nothing over

	bind()
	stream, err := file.NewStream(io.Discard, file.Config{})
	f.OK(err)
	f.OK(job(stream)) // it publishes parked messages too
}
