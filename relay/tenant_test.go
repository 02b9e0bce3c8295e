package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/level"
	engine "github.com/outbox-suite/outbox/internal/testing/memory"
	"github.com/outbox-suite/outbox/relay"
)

var byTenant = relay.Config{PublishConcurrency: 4, Tenant: "header:tenant"}

// ordersOf returns n messages of a tenant, over some keys or without keys. Their payloads count up.
func ordersOf(tenant string, n, keys int) []outbox.Message {
	messages := make([]outbox.Message, n)
	for i := range messages {
		messages[i] = outbox.Message{Headers: map[string]string{"tenant": tenant}, Payload: fmt.Appendf(nil, "%06d", i)}
		if keys > 0 {
			messages[i].Key = fmt.Sprint(tenant, "/", i%keys)
		}
	}
	return messages
}

// importing enqueues the messages of several tenants in turn.
func (c *controlled) importing(tenants, each, keys int) {
	messages := make([]outbox.Message, tenants*each)
	for t := range tenants {
		for i, m := range ordersOf(fmt.Sprint("big", t), each, keys) {
			messages[i*tenants+t] = m
		}
	}
	c.enqueue(c.t, c.o, messages...)
}

// shopTaking returns a service whose calls take about the given time. A message with the payload "retry" fails once.
func shopTaking(d time.Duration) *service {
	return &service{broker: &broker{answer: func(_ context.Context, m relay.Message) error {
		time.Sleep(d + time.Duration(m.Seq%10)*d/40)
		if string(m.Payload) == "retry" && m.Attempt == 1 {
			return errors.New("not now")
		}
		return nil
	}}}
}

// wantQuiet enqueues a message for each of n quiet tenants, and checks that their last tries begin in time.
func (c *controlled) wantQuiet(b *broker, n int, payload string, most time.Duration) {
	c.t.Helper()
	written := make(map[uuid.UUID]time.Time)
	for i := range n {
		m := ordersOf(fmt.Sprint("small", i, time.Now().Unix()), 1, 1)[0]
		m.Payload = []byte(payload)
		written[c.enqueue(c.t, c.o, m)[0]] = time.Now()
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(most)
	want := 1
	if payload == "retry" {
		want = 2
	}
	var waits []time.Duration
	for id, at := range written {
		if tries := b.times(id); len(tries) == want {
			waits = append(waits, tries[want-1].Sub(at))
		}
	}
	if len(waits) < len(written) || slices.Max(waits) > most {
		c.t.Errorf("%s messages of quiet tenants waited %v, want %d with at most %v", payload, waits, n, most)
	}
}

// byTenant counts each tenant's accepted messages, and checks the order of their keys.
func (b *broker) byTenant(t *testing.T) map[string]int {
	t.Helper()
	counts, last := map[string]int{}, map[string]string{}
	for _, m := range b.got() {
		if m.Key != "" && string(m.Payload) <= last[m.Key] {
			t.Fatalf("message %s of key %s came after %s", m.Payload, m.Key, last[m.Key])
		}
		last[m.Key] = string(m.Payload)
		counts[m.Headers["tenant"]]++
	}
	return counts
}

func TestQuietTenantsPassImports(t *testing.T) {
	level.Large(t)
	const ms = time.Millisecond
	for name, s := range map[string]struct {
		lanes, relays, tenants, each, keys int
		call                               time.Duration
	}{
		"one import":                {8, 1, 1, 4000, 4000, 100 * ms},
		"three imports":             {8, 1, 3, 1500, 750, 100 * ms},
		"two relays":                {8, 2, 3, 1500, 750, 200 * ms},
		"no keys":                   {2, 1, 2, 2000, 0, 100 * ms},
		"long keys":                 {2, 1, 1, 4000, 100, 100 * ms},
		"one key":                   {1, 1, 1, 12000, 1, 100 * ms},
		"slow calls":                {2, 1, 3, 1000, 1000, 1000 * ms},
		"more imports than shelves": {1, 1, 50, 80, 80, 100 * ms},
	} {
		for _, kind := range []string{"consumer", "relay"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				level.LongUnless(t, name == "no keys" && kind == "relay")
				withControls(t, s.lanes, func(t *testing.T, c *controlled) {
					c.importing(s.tenants, s.each, s.keys)
					shop := shopTaking(s.call)
					var p relay.Publisher = shop
					if kind == "relay" {
						p = serial{shop.broker}
					}
					for range s.relays {
						defer run(t, c.o, p, byTenant)()
					}
					c.wantQuiet(shop.broker, 10, "first", 3*time.Second+s.call)
					c.wantQuiet(shop.broker, 10, "later", time.Second+2*s.call)
					// Several retries in a lane take turns with the import, and chance decides how many turns they need.
					c.wantQuiet(shop.broker, 1, "retry", 5*time.Second+3*s.call)
					if n := shop.byTenant(t)["big0"]; n == 0 || len(shop.got()) >= s.tenants*s.each {
						t.Errorf("%d messages of the first import were accepted, want the imports under way", n)
					}
				})
			})
		}
	}
}

// The first count comes after a second, and later ones sooner. The outbox has one lane, because
// a lane that has had its turn waits for the others, and that may take a second too.
func TestQuietTenantsPassAnImportAsItArrives(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		shop := shopTaking(200 * time.Millisecond)
		defer run(t, c.o, shop, byTenant)()
		done := make(chan struct{})
		go func() {
			defer close(done)
			for part := range slices.Chunk(ordersOf("big", 3000, 3000), 30) {
				c.enqueue(t, c.o, part...)
				time.Sleep(100 * time.Millisecond)
			}
		}()
		time.Sleep(5 * time.Second)
		c.wantQuiet(shop.broker, 10, "live", 500*time.Millisecond)
		<-done
	})
}

// The rule for types must not park an import as retries, where quiet tenants of its type would wait behind it.
func TestTenantsPassBesideOtherTypes(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.importing(1, 1500, 1500)
		c.enqueue(t, c.o, outbox.Message{Type: "other", Topic: "other"})
		shop := shopTaking(400 * time.Millisecond)
		c.delay("swap", 2*time.Second) // the count is slow
		defer run(t, c.o, shop, byTenant)()
		c.wantQuiet(shop.broker, 10, "retry", 15*time.Second)
	})
}

func TestNoisyTenantsTakeTurns(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	for _, call := range []time.Duration{100 * time.Millisecond, time.Second} {
		withControls(t, 2, func(t *testing.T, c *controlled) {
			c.importing(1, 3000, 3000)
			c.enqueue(t, c.o, ordersOf("medium", 200, 200)...)
			shop := shopTaking(call)
			defer run(t, c.o, shop, byTenant)()
			time.Sleep(5*time.Second + 40*call)
			if got := shop.byTenant(t); got["medium"] != 200 || got["big0"] < 100 {
				t.Errorf("with calls of %v: accepted %v, want all 200 of the medium tenant, and a part of the big one", call, got)
			}
		})
	}
}

// An import ends, takes little longer than without tenants, and is parked once.
func TestImportCostsLittle(t *testing.T) {
	level.Long(t, "counts the cost of a large load")
	lanes := level.Size(4, 2)
	n := 750 * lanes
	for _, call := range []time.Duration{20 * time.Millisecond, 500 * time.Millisecond} {
		var took [2]time.Duration
		for i, cfg := range []relay.Config{sixteen, byTenant} {
			withControls(t, lanes, func(t *testing.T, c *controlled) {
				c.importing(3, n/3, n/6)
				shop, began := shopTaking(call), time.Now()
				drain(t, c.o, shop, cfg)
				took[i] = time.Since(began)
				shop.wantAll(t, "orders", n)
				if c.Parkings > n {
					t.Errorf("%d messages were parked %d times", n, c.Parkings)
				}
			})
		}
		if took[1] > took[0]*4/3 {
			t.Errorf("with calls of %v, the imports took %v, and %v without tenants", call, took[1], took[0])
		}
	}
}

// Each customer has a topic. One that is slow or down does not stop another's import.
func TestImportPassesSickTenant(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	for name, sick := range map[string]answer{"slow": shopTaking(5 * time.Second).answer, "down": always(errAway), "hangs": hang} {
		t.Run(name, func(t *testing.T) {
			withControls(t, 2, func(t *testing.T, c *controlled) {
				c.fill("sick", 1500, 1500)
				c.fill("import", 1500, 1500)
				well := shopTaking(50 * time.Millisecond)
				b := &broker{answer: func(ctx context.Context, m relay.Message) error {
					if m.Topic == "sick" {
						return sick(ctx, m)
					}
					return well.answer(ctx, m)
				}}
				defer run(t, c.o, serial{b}, relay.Config{Tenant: "topic"})()
				time.Sleep(25 * time.Second)
				b.wantAll(t, "import", 1500)
			})
		})
	}
}

func TestTenantsCostNothingWithoutABacklog(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		shop := shopTaking(time.Millisecond)
		defer run(t, c.o, shop, byTenant)()
		time.Sleep(aPoll)
		c.count()
		c.importing(1, 1000, 1000) // it is done within a second
		time.Sleep(10 * time.Second)
		if ops := c.count(); ops["shelves"]+ops["entries"]+ops["clock"]+c.Parkings > 0 || c.RowsRead > 1500 {
			t.Errorf("got the operations %v, %d parked and %d read rows", ops, c.Parkings, c.RowsRead)
		}
	})
}

func TestBacklogOfQuietTenantsStaysReady(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.importing(500, 2, 2)
		drain(t, c.o, shopTaking(100*time.Millisecond), byTenant)
		if c.Parkings > 0 {
			t.Errorf("%d messages were parked, want none", c.Parkings)
		}
	})
}

// batchShop has one handler of batches, which takes 300 ms for up to 50 messages.
type batchShop struct {
	*service
	handler handling.Rules
	batches atomic.Int64
}

func (s *batchShop) Classify(_, messageType string) relay.Class {
	return relay.Class{Name: messageType, Rules: &s.handler}
}

func (s *batchShop) Publish(ctx context.Context, messages []relay.Message) []error {
	s.batches.Add(1)
	time.Sleep(300 * time.Millisecond)
	return s.service.Publish(ctx, messages)
}

func TestImportKeepsItsBatches(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		c.importing(2, 2000, 1000)
		shop := &batchShop{service: shopTaking(0), handler: handling.Rules{Registered: true, Calls: 2, Batch: 50}}
		shop.ordered = true
		defer run(t, c.o, shop, byTenant)()
		c.wantQuiet(shop.broker, 10, "live", 3*time.Second)
		time.Sleep(20 * time.Second)
		shop.wantAll(t, "orders", 4010)
		if n := shop.batches.Load(); n > 120 {
			t.Errorf("the handler got %d batches, and 80 full ones would do", n)
		}
	})
}

// KeepsOrder is false, as a consumer's is, although a batch has several messages of a key.
func (*batchShop) KeepsOrder() bool { return false }

// Two imports run in one transaction each, and the one that began first commits last.
func TestLateImportIsCounted(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		var open []engine.Row
		c.Uncommitted = func(row engine.Row) bool {
			open = append(open, row)
			return true
		}
		c.enqueue(t, c.o, ordersOf("late", 1500, 0)...)
		c.Uncommitted = nil
		c.importing(1, 500, 0)
		c.delay("swap", 500*time.Millisecond) // the first count is slow
		shop := shopTaking(400 * time.Millisecond)
		defer run(t, c.o, shop, byTenant)()
		time.Sleep(3 * time.Second)
		for _, row := range open {
			c.Commit(row)
		}
		c.wantQuiet(shop.broker, 10, "live", 10*time.Second)
	})
}
