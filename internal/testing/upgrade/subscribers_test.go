//go:build unix

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
)

// testSubscribers lets a release store subscribers' positions and progress, and the marks of a purge. The current code
// must go on where each subscriber was, spare what one has not read, and know what the purge took.
func testSubscribers(t *testing.T, command string) {
	onEach(t, func(t *testing.T, e engine, server string) {
		migrated := func() *site {
			db, dsn := e.database(t, server)
			program{command, dsn}.run(t, "", "migrate")
			current, err := outbox.New(db, e.dialect, outbox.Config{})
			must(t, err)
			return &site{current, t, e, dsn}
		}
		orders, billing, removed := migrated(), migrated(), migrated()
		released := program{command, orders.dsn}
		publish := func() uuid.UUID {
			id := uuid.New()
			released.run(t, fmt.Sprintf(`{"id":%q,"topic":"t","type":"y","key":"k","data":0}`, id), "enqueue")
			released.run(t, "", "relay", "--publish", "subscribers:", "--until-empty")
			return id
		}
		read := func(s *site, name string, id uuid.UUID) {
			defer program{command, s.dsn}.start(t, "receive", "--name", name, "--from", orders.dsn+"#topics=t")()
			await.True(t, name+"'s message", func() bool { return s.standing(id).State == outbox.Ready })
			orders.awaitProgress(name)
		}

		released.run(t, "", "subscribers", "--enable", "--max-lag", "336h")
		read(removed, "removed", publish())
		released.run(t, "", "subscribers", "--remove", "removed")
		publish()
		released.run(t, "", "purge", "--older-than", "0")
		publish()
		read(billing, "billing", publish())
		unread := publish()
		// Now only its position keeps billing from storing its messages again.
		e.apply(t, billing.DB(), "DELETE FROM outbox;\nDELETE FROM outbox_inbox")

		for _, s := range []*site{orders, billing, removed} {
			s.must(s.Migrate(t.Context()))
		}
		all, err := orders.Subscribers(t.Context())
		if err != nil || all.MaxLag != 336*time.Hour || len(all.List) != 1 || all.List[0].Unread != 1 {
			t.Errorf("Subscribers returned %+v, %v, want a lag of 336h at most, and billing with 1 unread message", all, err)
		}
		if n, err := orders.Purgeable(t.Context(), 0); n != 1 || err != nil {
			t.Errorf("Purgeable returned %d, %v, want the 1 message before billing's position", n, err)
		}
		orders.isWholeFor(3)

		if got := billing.subscribe("billing", orders, unread); got != (outbox.Stats{Ready: 1}) {
			t.Errorf("billing has %+v, want only the unread message", got)
		}
		if got := removed.subscribe("removed", orders, unread); got != (outbox.Stats{Ready: 4, Scheduled: 1}) {
			t.Errorf("the removed subscriber has %+v, want all messages but the purged one, and a notice of that loss", got)
		}
	})
}

// isWholeFor checks that a replay knows of a purge, and that the last messages lie in the span that it calls whole.
// Without the purge's mark, that span would begin only after the first of them.
func (s *site) isWholeFor(last int) {
	s.t.Helper()
	count := func(since time.Time) (int, error) {
		return s.ReplayWith(s.t.Context(), outbox.Filter{Topic: "t", DoneSince: since}, outbox.ReplayOptions{DryRun: true})
	}
	_, err := count(time.Now().Add(-24 * time.Hour))
	purged, ok := errors.AsType[*outbox.PurgedError](err)
	if !ok {
		s.t.Fatalf("ReplayWith returned %v, want a PurgedError", err)
	}
	if n, err := count(purged.KeptSince); n != last || err != nil {
		s.t.Errorf("since %v, ReplayWith returned %d, %v, want %d", purged.KeptSince, n, err, last)
	}
}

// awaitProgress waits until the named subscriber has reported that it has read all.
func (s *site) awaitProgress(name string) {
	s.t.Helper()
	await.True(s.t, name+"'s report", func() bool {
		all, err := s.Subscribers(s.t.Context())
		return err == nil && slices.ContainsFunc(all.List, func(one outbox.Subscriber) bool { return one.Name == name && one.Unread == 0 })
	})
}

// subscribe reads the producer until the last message has arrived, and counts the ready and scheduled messages.
func (s *site) subscribe(name string, producer *site, last uuid.UUID) outbox.Stats {
	s.t.Helper()
	source, err := subscription.NewSource(producer.Outbox, subscription.SourceConfig{Topics: []string{"t"}})
	s.ok(err)
	r, err := receive.New(s.Outbox, receive.Config{Name: name, Logger: slog.New(slog.DiscardHandler)})
	s.ok(err)
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx, source) }()
	await.True(s.t, name+"'s last message", func() bool { return len(ended) > 0 || s.standing(last).State == outbox.Ready })
	stop()
	s.ok(<-ended)
	stats, err := s.Stats(s.t.Context())
	s.ok(err)
	return outbox.Stats{Ready: stats.Ready, Scheduled: stats.Scheduled}
}
