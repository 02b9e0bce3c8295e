package consumer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/relay"
)

// Each instance announces the types that it handles, so that no other skips them. That needs no SkipUnknown of its own: an
// older release may have it.

// peers is the last look at the announcements.
type peers struct{ atomic.Pointer[peerLook] }

type peerLook struct {
	control.Announced
	at    time.Time
	after time.Time // the look began after this time of the database
}

// announce tells the other instances about the handlers. A failure shows elsewhere, and the next call repeats it.
func (c *Consumer) announce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	return control.Announce(ctx, c.engine, c.outbox.DB(), slices.Collect(maps.Keys(c.handlers)))
}

// keepAnnouncing announces until ctx ends. err is the result of the first call.
func (c *Consumer) keepAnnouncing(ctx context.Context, err error) {
	for failures := 0; ; err = c.announce(ctx) {
		pause := control.AnnounceEvery
		if failures++; err == nil {
			failures = 0
		} else {
			pause = backoff.Ceiling(failures, time.Second, pause)
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// awaitPeer returns the error with which m waits for an instance that handles its type, or nil if there is none.
func (c *Consumer) awaitPeer(ctx context.Context, m *relay.Message) error {
	look := c.peers.Load()
	if look == nil || m.CreatedAt.After(look.after) || time.Since(look.at) > time.Second { // a backlog shares one look
		look = &peerLook{at: time.Now(), after: m.CreatedAt.Add(m.Age)}
		var err error
		if look.Announced, err = control.ReadAnnounced(ctx, c.engine, c.outbox.DB(), look.after); err != nil {
			return Unavailable(err)
		}
		c.peers.Store(look)
	}
	if !look.Has(m.Type) {
		return nil
	}
	return Unavailable(fmt.Errorf("no handler has the type %q here, but another instance has had one within %v: to drop the type at once, name it in Ignore", m.Type, control.AnnouncementLasts))
}
