// Package sourcetest tests sources. Its scenarios check the rules of [receive.Source]: that no message
// is lost, changed or passed on before an earlier one of its key, whatever fails.
//
// A source's test calls [Run] with a [Target] for a real broker:
//
//	func TestSource(t *testing.T) {
//		sourcetest.Run(t, sourcetest.Target{
//			New:       newSource,
//			Topic:     makeTopic,
//			Publisher: newPublisher,
//			Send:      send,
//			…
//		})
//	}
//
// The suite plays the receiver. It calls Receive again whenever that returns, and its sink fails and
// blocks on purpose. Unlike a receiver, it never stores a refused batch later, since a process may die first.
// The sink is a [receive.Memory]. Every scenario fails if the source reports a loss that has not happened.
//
// This module's sources for logs keep their position in the consumer's database. The suite turns that database back, and they must
// read again what it has lost. Any other source passes those scenarios with a note. The scenarios of the area Receiver turn
// back the database of a real [receive.Receiver], under any source. They demand a full repair or a notice of the loss.
//
// Each scenario has its own topic and consumer. The consumer's name is the topic, with a hyphen for each
// character other than a letter, a digit or an underscore. Several scenarios run at a time, but those that kill the
// broker run alone. A scenario is skipped only if the target lacks a hook. Its name is stable.
//
// Several scenarios wait until the broker gives up on an instance. Shorten the source's leases and
// timeouts to speed them up.
package sourcetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// Target describes the source and broker under test. New, Topic, Publisher and Send are required. The functions
// are called concurrently.
type Target struct {
	// New returns an instance of the source that reads a topic from its oldest message. The
	// instances for one topic belong to one consumer.
	New func(ctx context.Context, topic string) (receive.Source, error)
	// Topic creates a fresh, empty destination and returns its topic. The destination must keep messages
	// even before an instance has connected.
	Topic func(ctx context.Context) (string, error)
	// Publisher returns a publisher of CloudEvents for the broker. The suite closes it if it is an io.Closer.
	Publisher func(ctx context.Context) (relay.Publisher, error)
	// Send sends a message with exactly these headers and this body, as another producer would. Either may
	// be empty. If messages have no position at the broker, Send must give each a new id.
	Send func(ctx context.Context, topic string, headers map[string]string, body []byte) error
	// Prefix begins the header name of each CloudEvents attribute, for example "ce-". Leave it empty if the
	// source reads events only in JSON form.
	Prefix string

	// Network says how to reach the broker through a proxy. Optional.
	Network *Network
	// Kill ends the broker as kill -9 does. Start restarts it with its data on disk. Both
	// return only when done. Optional.
	Kill, Start func(ctx context.Context) error
	// Recreate deletes a topic's destination and what the broker knows of its consumer, and creates the
	// destination anew. Optional.
	Recreate func(ctx context.Context, topic string) error
	// Trim makes the broker drop all but the newest message of a topic, as its retention would. The topic may be empty. Optional.
	Trim func(ctx context.Context, topic string) error
	// Forget deletes the group, subscription or queue of a topic's consumer. No instance runs meanwhile. Optional.
	Forget func(ctx context.Context, topic string) error
	// CutBack makes the broker lose all but the first keep messages of a topic and keep the consumer's position, as
	// after a power failure. It may restart the broker. No instance runs meanwhile. Optional.
	CutBack func(ctx context.Context, topic string, keep int) error
	// SendKeyed is like Send without headers, and sets the broker's ordering key. Optional.
	SendKeyed func(ctx context.Context, topic, key string, body []byte) error
	// SendHard sends a message with this body that the broker accepts and the client library has trouble with. Optional.
	SendHard func(ctx context.Context, topic string, body []byte) error
	// SharesPosition says that consumers with the same name would split the messages, as in a consumer group.
	SharesPosition bool

	// Outbox returns an outbox on a new database, which may keep its files in dir. The suite migrates it, runs real
	// receivers on it, and closes its pool. Optional.
	Outbox func(ctx context.Context, dir string) (*outbox.Outbox, error)
	// Backup copies the database of such an outbox. Its result turns all tables back to that copy at once, while
	// receivers use them. Optional.
	Backup func(ctx context.Context, o *outbox.Outbox) (restore func(context.Context) error, err error)

	// Secret is the credential that New uses. No error or description may contain it. Optional.
	Secret string
	// Known maps a scenario's name to the reason why it fails. The scenario still runs. If
	// it passes, it is reported as failed, so that stale entries get removed.
	Known map[string]string
	// Patience is how long a scenario waits without progress for something that must happen.
	// Default: one minute.
	Patience time.Duration
	// Watch is how long a scenario looks out for something that must not happen. Make it longer than the
	// broker waits for an acknowledgement. Default: one second.
	Watch time.Duration
}

// Network lets the suite put a proxy in front of a broker.
type Network struct {
	// Address is the broker's host:port.
	Address string
	// New is like Target.New, but the source must reach the broker only through addr.
	New func(ctx context.Context, addr, topic string) (receive.Source, error)
}

// Run runs every scenario as a subtest Area/WhatHolds of t.
func Run(t *testing.T, target Target) {
	t.Helper()
	target, err := target.withDefaults()
	if err != nil {
		t.Fatal(fmt.Errorf("sourcetest: target: %w", err))
	}
	suite().Test(t, func(t *testing.T, c check) {
		r := c.try(t.Context(), &target)
		r.Rerun = scenario.GoTest(t.Name())
		r.Report(t)
	})
}

func (t Target) withDefaults() (Target, error) {
	if t.New == nil || t.Topic == nil || t.Publisher == nil || t.Send == nil {
		return t, errors.New("the fields New, Topic, Publisher and Send are required")
	}
	t.Patience, t.Watch = cmp.Or(t.Patience, rig.Patience), cmp.Or(t.Watch, time.Second)
	return t, suite().CheckKnown(t.Known)
}

// A check is a scenario.
type check struct {
	name, promise string
	kills         bool // it kills the broker
	alone         bool // it may disturb other scenarios
	run           func(*trial)
}

func suite() scenario.Suite[check] {
	return scenario.Suite[check]{
		Scenarios: slices.Concat(contentChecks, storeChecks, instanceChecks, faultChecks, lossChecks, positionChecks, restoreChecks, receiverChecks, lifeChecks),
		Name:      func(c check) string { return c.name },
		Parallel:  6,
		Alone:     func(c check) bool { return c.kills || c.alone },
	}
}

func (c check) try(ctx context.Context, target *Target) scenario.Result {
	broker := rig.Broker{Topic: target.Topic, Kill: target.Kill, Start: target.Start, Secret: target.Secret, Patience: target.Patience}
	limit := 30 * max(target.Patience, rig.Patience) // only for a hook that hangs, since each wait has its own limit
	r := rig.Run(ctx, broker, limit, func(t *rig.Trial) {
		if c.kills && (target.Kill == nil || target.Start == nil) {
			t.Skip("the target offers no kill and start of the broker (Target.Kill, Target.Start)")
		}
		c.run(newTrial(t, target))
	})
	r.Promise = c.promise
	return r.Expect(target.Known, c.name)
}
