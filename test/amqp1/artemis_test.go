package amqp1_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/amqp1"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/artemistest"
)

type artemis struct{ *artemistest.Server }

func (a artemis) create(ctx context.Context, queue string) error {
	return a.CreateQueue(ctx, queue, queue, "ANYCAST")
}

func (a artemis) queue(t *testing.T, prefix string) string {
	t.Helper()
	queue := fresh(prefix)
	must(t, a.create(t.Context(), queue))
	return queue
}

func (a artemis) consume(ctx context.Context, queue string) ([]publishtest.Received, error) {
	ms, err := a.Browse(ctx, queue)
	all := make([]publishtest.Received, len(ms))
	for i := 0; i < len(ms) && err == nil; i++ {
		all[i], err = received(ms[i])
	}
	return all, err
}

// holds waits until the queue has n messages, and returns them.
func (a artemis) holds(t *testing.T, queue string, n int) (all []*amqp.Message) {
	t.Helper()
	await.NoError(t, "the queue "+queue, func(ctx context.Context) (err error) {
		if all, err = a.Browse(ctx, queue); err == nil && len(all) < n {
			err = fmt.Errorf("it has %d messages, want %d", len(all), n)
		}
		return err
	})
	if len(all) != n {
		t.Fatalf("queue %s has %d messages, want %d", queue, len(all), n)
	}
	return all
}

// holdsDistinct waits until the queue has n different messages, and at most so many repeats.
func (a artemis) holdsDistinct(t *testing.T, queue string, n, repeats int) {
	t.Helper()
	await.NoError(t, "the queue "+queue, func(ctx context.Context) error {
		all, err := a.Browse(ctx, queue)
		if err != nil {
			return err
		}
		ids := make(map[any]bool)
		for _, m := range all {
			ids[m.Properties.MessageID] = true
		}
		if len(ids) < n {
			return fmt.Errorf("it has %d different messages, want %d", len(ids), n)
		}
		if len(ids) > n || len(all) > n+repeats {
			t.Errorf("queue %s has %d messages with %d ids, want %d ids and at most %d repeats", queue, len(all), len(ids), n, repeats)
		}
		return nil
	})
}

// limited creates a queue that is full at 20 kB.
func (a artemis) limited(ctx context.Context, policy string) (queue string, relieve func(context.Context) error, err error) {
	queue = fresh("full")
	limit := func(ctx context.Context, bytes int) error {
		return a.Configure(ctx, queue, map[string]any{"addressFullMessagePolicy": policy, "maxSizeBytes": bytes, "pageSizeBytes": 10_000})
	}
	return queue, func(ctx context.Context) error { return limit(ctx, 1<<30) }, errors.Join(limit(ctx, 20_000), a.create(ctx, queue))
}

func (a artemis) expiring(ctx context.Context) (_ relay.Publisher, expire, renew func(context.Context) error, err error) {
	// change sets the password, and waits until the server takes it and refuses the old one.
	change := func(ctx context.Context, old, next string) error {
		return errors.Join(a.SetPassword(next), await.Poll(ctx, func(ctx context.Context) error {
			conn, err := a.Dial(ctx, artemistest.Guest, next)
			if err != nil {
				return err
			}
			_ = conn.Close()
			if conn, err = a.Dial(ctx, artemistest.Guest, old); err == nil {
				return errors.Join(conn.Close(), errors.New("the old password still works"))
			}
			return nil
		}))
	}
	first, second := uuid.NewString(), uuid.NewString()
	var secret atomic.Value
	secret.Store(first)
	if err := change(ctx, "none", first); err != nil {
		return nil, nil, nil, err
	}
	p, err := changing(a.Address, artemistest.Guest, &secret, amqp1.Config{})
	return p, func(ctx context.Context) error { return change(ctx, first, second) }, func(context.Context) error { secret.Store(second); return nil }, err
}

func (a artemis) target(grace time.Duration) publishtest.Target {
	through := func(_ context.Context, address string) (relay.Publisher, error) {
		return open(address, amqp1.Config{MissingGrace: grace})
	}
	return publishtest.Target{
		New: func(ctx context.Context) (relay.Publisher, error) { return through(ctx, a.Address) },
		Topic: func(ctx context.Context) (string, error) {
			queue := fresh("topic")
			return queue, a.create(ctx, queue)
		},
		Consume: a.consume,
		Kill:    a.Kill, Start: a.Start, Pause: a.Pause, Resume: a.Resume,
		Network: &publishtest.Network{Address: a.Address, New: through},
		Full:    func(ctx context.Context) (string, func(context.Context) error, error) { return a.limited(ctx, "FAIL") },
		Later: func(context.Context) (string, func(context.Context) error, error) {
			queue := fresh("missing")
			return queue, func(ctx context.Context) error { return a.create(ctx, queue) }, nil
		},
		Partial: func(ctx context.Context) (string, error) {
			queue, _, err := a.limited(ctx, "FAIL")
			return queue, err
		},
		Expiring: a.expiring,
		KeepsNil: true, Secret: password,
		Patience: await.Patience, // includes the broker's restart
	}
}

func TestArtemisSuite(t *testing.T) {
	t.Parallel()
	a := artemis{artemistest.Start(t)}
	t.Run("ShortGrace", func(t *testing.T) {
		short := a.target(time.Millisecond)
		short.Unknown, short.Remedy = "missing.nowhere", "create the queue"
		suite.Run(t, short, "^Refuse/UnknownTopic")
	})
	suite.LongExceptMain(t, suite.Publishers)
	level.LongScenarios(t, "restarts the broker", "Accept/AckedIsDurable")
	publishtest.Run(t, a.target(time.Hour))
}

func TestArtemis(t *testing.T) {
	level.Long(t, "goes beyond the main promises")
	a := artemis{artemistest.Start(t)}
	t.Run("CreatesAQueue", a.createsAQueue)
	t.Run("AddressWithoutQueue", a.addressWithoutQueue)
	t.Run("Multicast", a.multicast)
	t.Run("DeletedQueue", a.deletedQueue)
	t.Run("FullFails", func(t *testing.T) { a.full(t, "FAIL") })
	t.Run("FullBlocks", func(t *testing.T) { a.full(t, "BLOCK") })
	t.Run("FullDropsUnseen", a.fullDropsUnseen)
	t.Run("FullDivertTarget", a.fullDivertTarget)
	t.Run("FullDivertSource", a.fullDivertSource)
	t.Run("RequeuedIsRefusedAgain", a.requeuedIsRefusedAgain)
	t.Run("DisabledDropsUnseen", func(t *testing.T) { a.queueDropsUnseen(t, `"enabled": false`) })
	t.Run("PurgingDropsUnseen", func(t *testing.T) { a.queueDropsUnseen(t, `"purge-on-no-consumers": true`) })
	t.Run("Forbidden", a.forbidden)
	t.Run("Keys", a.keys)
	t.Run("Headers", a.headers)
	t.Run("DuplicateID", a.duplicateID)
	t.Run("Sizes", a.sizes)
	t.Run("Probe", a.probe)
}

// By default, Artemis would create only an address, and drop the message.
func (a artemis) createsAQueue(t *testing.T) {
	ms := messages(fresh("new"), 1)
	ms[0].Prefix = "tenant."
	accept(t, connect(t, a.Address, amqp1.Config{Prefix: "shop."}), ms...)
	a.holds(t, "shop.tenant."+ms[0].Topic, 1)
}

func (a artemis) addressWithoutQueue(t *testing.T) {
	p := connect(t, a.Address, amqp1.Config{})
	for _, routing := range []string{"ANYCAST", "MULTICAST", "ANYCAST,MULTICAST"} {
		closed, free := fresh("missing"), fresh("new")
		for _, address := range []string{closed, free} {
			must(t, a.Manage(t.Context(), nil, "broker", "createAddress", address, routing))
		}
		fails(t, publish(t, p, messages(closed, 1)...)[0], relay.IsPermanent, "create the queue")
		accept(t, p, messages(free, 1)...)
		a.holds(t, free, 1)
	}
}

func (a artemis) multicast(t *testing.T) {
	p, address := connect(t, a.Address, amqp1.Config{Multicast: true}), fresh("topic")
	if found, err := p.Probe(t.Context()); err != nil || len(found.Warnings) != 1 {
		t.Errorf("Probe = %+v, %v, want a warning", found, err)
	}
	accept(t, p, messages(address, 1)...) // as the warning says, it is dropped
	for _, queue := range []string{address + ".a", address + ".b"} {
		must(t, a.CreateQueue(t.Context(), address, queue, "MULTICAST"))
	}
	accept(t, p, messages(address, 2)...)
	// Without the option, a message misses the subscribers but is kept.
	accept(t, connect(t, a.Address, amqp1.Config{}), messages(address, 1)...)
	a.holds(t, address, 1)
	a.holds(t, address+".a", 2)
	a.holds(t, address+".b", 2)

	// The remedy of the warning works.
	guarded, dead := fresh("topic"), a.queue(t, "dead")
	must(t, a.Configure(t.Context(), guarded, map[string]any{"sendToDLAOnNoRoute": true, "deadLetterAddress": dead}))
	accept(t, p, messages(guarded, 1)...)
	a.holds(t, dead, 1)
}

func (a artemis) deletedQueue(t *testing.T) {
	p, queue := connect(t, a.Address, amqp1.Config{MissingGrace: time.Hour}), a.queue(t, "missing")
	ms := messages(queue, 2)
	accept(t, p, ms[0])
	must(t, a.Manage(t.Context(), nil, "broker", "destroyQueue", queue, true, false))
	fails(t, publish(t, p, ms[1])[0], relay.IsBackpressure, "create the queue")
	must(t, a.create(t.Context(), queue))
	accept(t, p, ms[1])
	a.holds(t, queue, 1)
}

// full also shows that Artemis does not take the retry of a refused message for a duplicate.
func (a artemis) full(t *testing.T, policy string) {
	p, other := connect(t, a.Address, amqp1.Config{}), a.queue(t, "topic")
	queue, relieve, err := a.limited(t.Context(), policy)
	must(t, err)
	var refused []relay.Message
	sent := 0
	for rounds := 0; rounds < 2; sent++ { // a link starts with 1,000 credits, however full its address gets
		if sent > 20 {
			t.Fatal("the address does not get full")
		}
		ms, before := messages(queue, 300), len(refused)
		for i, err := range publish(t, p, append(ms, messages(other, 1)...)...) {
			if i == len(ms) {
				must(t, err)
			} else if err != nil {
				fails(t, err, relay.IsBackpressure, "may be full")
				refused = append(refused, ms[i])
			}
		}
		if len(refused) > before {
			rounds++
		}
	}
	a.holds(t, other, sent)
	a.holds(t, queue, 300*sent-len(refused))
	must(t, relieve(t.Context()))
	must(t, a.Manage(t.Context(), nil, "queue."+queue, "removeAllMessages")) // this makes Artemis look for room
	deliver(t, p, refused[0])
	accept(t, p, refused[1:]...)

	// One message may have waited for credit. It arrives, and so does its retry.
	a.holdsDistinct(t, queue, len(refused), 1)
}

// The documentation says that a sender cannot see this loss.
func (a artemis) fullDropsUnseen(t *testing.T) {
	queue, _, err := a.limited(t.Context(), "DROP")
	must(t, err)
	accept(t, connect(t, a.Address, amqp1.Config{}), messages(queue, 100)...)
	if kept, err := a.Browse(t.Context(), queue); err != nil || len(kept) == 100 {
		t.Errorf("the queue kept %d messages (error %v), want fewer than 100", len(kept), err)
	}
}

// The documentation says that a queue with this setting drops messages, and that a dead-letter address keeps them.
func (a artemis) queueDropsUnseen(t *testing.T, setting string) {
	queue := a.queue(t, "topic")
	must(t, a.Manage(t.Context(), nil, "broker", "updateQueue", fmt.Sprintf(`{"name": %q, %s}`, queue, setting)))
	p := connect(t, a.Address, amqp1.Config{})
	accept(t, p, messages(queue, 3)...)
	a.holds(t, queue, 0)

	dead := a.queue(t, "dead")
	must(t, a.Configure(t.Context(), queue, map[string]any{"sendToDLAOnNoRoute": true, "deadLetterAddress": dead}))
	accept(t, p, messages(queue, 1)...)
	a.holds(t, dead, 1)
}

// The right to send is enough, and an address without it does not disturb the others.
func (a artemis) forbidden(t *testing.T) {
	var secret atomic.Value
	secret.Store(password)
	p, err := changing(a.Address, artemistest.Guest, &secret, amqp1.Config{MissingGrace: -1})
	must(t, err)
	defer p.Close()
	public, private := a.queue(t, "topic"), a.queue(t, "private")
	for range 3 {
		errs := publish(t, p, slices.Concat(messages(private, 1), messages(public, 1), messages(fresh("new"), 1))...)
		fails(t, errs[0], relay.IsBackpressure, "grant the right")
		must(t, errs[1])
		fails(t, errs[2], relay.IsPermanent, "create the queue")
	}
	a.holds(t, public, 3)
}

func (a artemis) keys(t *testing.T) {
	queue := a.queue(t, "topic")
	keys := []string{"order-1", "a b/ü", strings.Repeat("k", 128), strings.Repeat("k", 129), strings.Repeat("k", 511) + "a", strings.Repeat("k", 511) + "b", "a\nb", ""}
	ms := messages(queue, 3*len(keys))
	for i := range ms {
		ms[i].Key, ms[i].Seq = keys[i%len(keys)], int64(i)
		ms[i].EmptyKey = ms[i].Key == ""
	}
	accept(t, connect(t, a.Address, amqp1.Config{}), ms...)
	last := make(map[string]relay.Message) // by group
	for _, raw := range a.holds(t, queue, len(ms)) {
		m, err := amqp1.Decode(raw)
		must(t, err)
		group := *raw.Properties.GroupID
		if before, ok := last[group]; ok && (before.Key != m.Key || before.Seq > m.Seq) || len(group) > 128 || (group == m.Key) != slices.Contains(keys[:3], m.Key) {
			t.Errorf("group %q has key %q at %d after key %q at %d", group, m.Key, m.Seq, before.Key, before.Seq)
		}
		last[group] = m
	}
	if len(last) != len(keys) {
		t.Errorf("%d keys have %d groups", len(keys), len(last))
	}
}

// If Artemis saw these headers, it would drop one message and delay the other.
func (a artemis) headers(t *testing.T) {
	ms := messages(a.queue(t, "topic"), 2)
	for i := range ms {
		ms[i].Headers = map[string]string{"_AMQ_DUPL_ID": "same", "_AMQ_SCHED_DELIVERY": "9999999999999", "JMSXGroupID": "other", "X-Tenant": "acme"}
	}
	accept(t, connect(t, a.Address, amqp1.Config{PlainHeaders: []string{"*"}}), ms...)
	for _, m := range a.holds(t, ms[0].Topic, 2) {
		if got := m.ApplicationProperties; got["X-Tenant"] != "acme" || got["JMSXGroupID"] != nil {
			t.Errorf("the properties are %v", got)
		}
	}
}

func (a artemis) duplicateID(t *testing.T) {
	p := connect(t, a.Address, amqp1.Config{DuplicateID: true})
	m := messages(a.queue(t, "topic"), 1)[0]
	accept(t, p, m)
	accept(t, p, m)
	m.Replay++
	accept(t, p, m)
	m.Source = "/another-tenant"
	accept(t, p, m)
	a.holds(t, m.Topic, 3)
	if found, err := p.Probe(t.Context()); err != nil || len(found.Warnings) != 1 {
		t.Errorf("Probe = %+v, %v, want a warning", found, err)
	}
}

// Artemis has no limit on a payload, but the properties must fit a record of its journal.
func (a artemis) sizes(t *testing.T) {
	ms := messages(a.queue(t, "topic"), 3)
	ms[0].Payload = make([]byte, 5<<20)
	ms[1].Headers = map[string]string{"large": strings.Repeat("a", 1<<20)}
	errs := publish(t, connect(t, a.Address, amqp1.Config{}), ms...)
	must(t, errors.Join(errs[0], errs[2]))
	fails(t, errs[1], relay.IsPermanent, "limit")
	a.holds(t, ms[0].Topic, 2)
}

func (a artemis) probe(t *testing.T) {
	p, err := amqp1.Connect("amqp://"+freeport.Address(freeport.For(t))+",amqp://app:hunter2@"+a.Address, amqp1.Config{}, amqp.ConnOptions{})
	must(t, err)
	defer p.Close()
	if found, err := p.Probe(t.Context()); err != nil || !strings.Contains(found.Summary, "artemis 2.") || !strings.HasSuffix(found.Summary, a.Address) || found.Warnings != nil {
		t.Errorf("Probe = %+v, %v", found, err)
	}
	p, err = amqp1.Connect("amqp://app:sesame@"+a.Address, amqp1.Config{}, amqp.ConnOptions{})
	must(t, err)
	defer p.Close()
	_, err = p.Probe(t.Context())
	fails(t, err, func(err error) bool { return !strings.Contains(err.Error(), "sesame") }, "login was refused")
	fails(t, publish(t, p, messages("orders", 1)...)[0], relay.IsUnavailable, "login was refused")
}
