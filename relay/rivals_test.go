package relay_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/discard"
	"github.com/outbox-suite/outbox/publish/file"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// wantMix checks which relays status would warn of.
func (c *controlled) wantMix(relays string) {
	c.t.Helper()
	got := control.MixWarning(c.t.Context(), engine.Of(c.o), c.o.DB())
	if (got == "") != (relays == "") || got != "" && !strings.Contains(got, "("+relays+")") {
		c.t.Errorf("status warns %q, want a warning of %q", got, relays)
	}
}

// leaveBehind stores what a killed relay leaves in the tables.
func (c *controlled) leaveBehind(owner string, brokers ...string) {
	c.t.Helper()
	e := engine.Of(c.o)
	c.must(e.Announce(c.t.Context(), c.o.DB(), owner, 30*time.Second))
	c.must(control.Confirm(c.t.Context(), e, c.o.DB(), owner, control.Follower{NoDestination: true, Brokers: brokers}))
}

func toStdout(t *testing.T) relay.Publisher {
	t.Helper()
	p, err := file.NewStream(io.Discard, file.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func routeTo(t *testing.T, publishers ...relay.Publisher) relay.Publisher {
	t.Helper()
	var routes []router.Route
	for i, p := range publishers {
		routes = append(routes, router.Route{Pattern: fmt.Sprint(i, "*"), Publisher: p})
	}
	r, err := router.New(routes...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func toWebhook(t *testing.T, host string) relay.Publisher {
	t.Helper()
	p, err := webhook.New("https://"+host+".example/", webhook.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// diverted passes for a publisher, but never calls it.
type diverted struct {
	relay.Publisher
	original relay.Publisher
}

func (d diverted) Unwrap() relay.Publisher { return d.original }

func (diverted) Probe(context.Context) (relay.Broker, error) { return relay.Broker{}, nil }

// A contender is a relay that may be refused. Its broker gets the messages in place of its publisher.
type contender struct {
	*relay.Relay
	t      *testing.T
	broker broker
	cancel context.CancelFunc
	ended  chan struct{}
	err    error
}

func (c *controlled) contend(p relay.Publisher, cfg relay.Config) *contender {
	r := &contender{t: c.t, ended: make(chan struct{})}
	r.Relay = newRelay(c.t, c.o, diverted{&r.broker, p}, cfg)
	ctx, cancel := context.WithCancel(c.t.Context())
	r.cancel = cancel
	go func() {
		defer close(r.ended)
		r.err = r.Run(ctx)
	}()
	c.t.Cleanup(r.stop)
	return r
}

func (r *contender) stop() {
	r.cancel()
	<-r.ended
}

func (r *contender) running() bool {
	select {
	case <-r.ended:
		return false
	default:
		return true
	}
}

func (r *contender) wantRunning() {
	r.t.Helper()
	if !r.running() {
		r.t.Fatalf("the relay %s has ended: %v", r.Config().Owner, r.err)
	}
}

func (r *contender) wantRefused(words ...string) {
	r.t.Helper()
	if r.running() || !errors.Is(r.err, outbox.ErrNotReady) {
		r.t.Fatalf("the relay %s was not refused", r.Config().Owner)
	}
	for _, word := range words {
		if !strings.Contains(r.err.Error(), word) {
			r.t.Errorf("the refusal lacks %q: %v", word, r.err)
		}
	}
	r.wantGot(0)
}

func (r *contender) wantGot(n int) {
	r.t.Helper()
	if got := len(r.broker.got()); got != n {
		r.t.Errorf("the relay %s has published %d messages, want %d", r.Config().Owner, got, n)
	}
}

// trickle enqueues ten messages each second for a while, and lets the relays finish.
func (c *controlled) trickle(seconds int) (messages int) {
	for range seconds {
		c.fill("0", 10, 10)
		time.Sleep(time.Second)
	}
	time.Sleep(2 * aPoll)
	return 10 * seconds
}

func TestSecondRelay(t *testing.T) {
	level.Large(t)
	type pair struct {
		first, second relay.Publisher
		refusal       string
		mix           string
	}
	none, own := discard.New(), new(broker)
	pairs := func(t *testing.T) map[string]pair {
		out, hook := toStdout(t), toWebhook(t, "old")
		return map[string]pair{
			"two kinds":               {first: none, second: out, refusal: `the relay "a" publishes to discard, and this one to stdout`},
			"a broker beside a file":  {first: out, second: hook, refusal: "--take-over stdout"},
			"a file beside a broker":  {first: hook, second: out, refusal: "this outbox publishes to webhook"},
			"a router's own file":     {first: routeTo(t, hook, out), second: out, refusal: "--take-over webhook"},
			"wrappers and routers":    {first: routeTo(t, decorator{none}, routeTo(t, none)), second: out, refusal: "--take-over discard"},
			"a rolling deploy":        {first: hook, second: hook},
			"a renamed host":          {first: hook, second: toWebhook(t, "new")},
			"a router gains a broker": {first: out, second: routeTo(t, out, hook), mix: `"a" to stdout; "b" to stdout and webhook`},
			"an own publisher first":  {first: own, second: out},
			"an own publisher second": {first: hook, second: own},
			"an own route":            {first: routeTo(t, none, own), second: routeTo(t, out, own)},
			"an own type embeds ours": {first: struct{ relay.Publisher }{none}, second: out},
		}
	}
	for name := range pairs(t) {
		for _, untilEmpty := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/until empty=", untilEmpty), func(t *testing.T) {
				withControls(t, 2, func(t *testing.T, c *controlled) {
					p := pairs(t)[name]
					a := c.contend(p.first, relay.Config{Owner: "a"})
					time.Sleep(time.Duration(level.Load(60, 5)) * time.Minute)
					c.fill("0", 10, 10)
					b := c.contend(p.second, relay.Config{Owner: "b", UntilEmpty: untilEmpty})
					n := 10 + c.trickle(2)
					a.wantRunning()
					switch {
					case p.refusal != "":
						b.wantRefused(p.refusal)
					case !untilEmpty:
						b.wantRunning()
						c.wantMix(p.mix)
					case b.running() || b.err != nil:
						t.Errorf("the job still runs, or has failed: %v", b.err)
					}
					a.wantGot(n - len(b.broker.got()))
					b.stop()
					c.wantMix("")
				})
			})
		}
	}
}

func TestRivalsThatStartTogether(t *testing.T) {
	level.Large(t)
	for _, cfg := range []relay.Config{{}, {Heartbeat: relay.NoHeartbeat}} {
		for apart := range 24 { // each statement takes a millisecond
			withControls(t, 4, func(t *testing.T, c *controlled) {
				c.fill("0", 100, 100)
				a := c.contend(discard.New(), cfg)
				time.Sleep(time.Duration(apart) * time.Millisecond / 2)
				b := c.contend(toStdout(t), cfg)
				n := 100 + c.trickle(10)
				if !a.running() {
					a, b = b, a
				}
				a.wantRunning()
				a.wantGot(n)
				b.wantRefused("so each would get only some messages")
			})
		}
	}
}

func TestBrokerKeepsItsOutboxWhileItIsDown(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		start := func(p relay.Publisher, takeOver string) *contender {
			r := c.contend(p, relay.Config{TakeOver: takeOver})
			c.trickle(1)
			r.stop()
			return r
		}
		start(toStdout(t), "").wantGot(10) // it binds nothing
		start(discard.New(), "").wantGot(10)
		start(toWebhook(t, "real"), "").wantGot(10)
		time.Sleep(24 * time.Hour)
		start(toStdout(t), "").wantRefused("this outbox publishes to webhook", "--take-over webhook")
		start(discard.New(), "kafka").wantRefused("--take-over webhook")
		start(new(broker), "").wantGot(30)
		start(discard.New(), "").wantRefused("--take-over webhook")

		start(discard.New(), "webhook").wantGot(20)
		start(discard.New(), "").wantGot(10) // one step was enough
		start(toWebhook(t, "real"), "").wantGot(10)
		start(discard.New(), "").wantRefused("--take-over webhook")
	})
}

// No message goes to the new destination before the old instances have stopped.
func TestTakeOverFromABrokerInARollingDeploy(t *testing.T) {
	withControls(t, 4, func(t *testing.T, c *controlled) {
		old := c.contend(toWebhook(t, "real"), relay.Config{})
		time.Sleep(aPoll)
		log := &events{}
		cfg := relay.Config{TakeOver: "webhook", Observer: log}
		a, b := c.contend(toStdout(t), cfg), c.contend(toStdout(t), cfg)
		old.wantGot(c.trickle(300))
		if got := list[relay.Erred](log); len(got) != 2 || got[0].Op != "await relay" {
			t.Errorf("got %v, want each relay to report its wait once", got)
		}
		old.stop()
		n := c.trickle(5)
		a.wantRunning()
		b.wantRunning()
		a.wantGot(n - len(b.broker.got()))
	})
}

func TestKilledRivalOnlyDelaysTheStart(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		for i := range 5 {
			c.leaveBehind(fmt.Sprint("killed-", i), "kafka")
		}
		c.leaveBehind("a", "nats") // an earlier run with the same owner
		c.wantMix(`"killed-0", "killed-1", "killed-2" and 2 more to kafka; "a" to nats`)
		a := c.contend(discard.New(), relay.Config{Owner: "a"})
		n := c.trickle(20)
		a.wantGot(0)
		a.wantGot(n + c.trickle(10))
		c.wantMix("")
	})
}

// A sleeping relay stays listed, and cannot answer.
func TestSleepingRival(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		c.leaveBehind("asleep", "kafka")
		c.must(engine.Of(c.o).Announce(t.Context(), c.o.DB(), "asleep", 24*time.Hour))
		r := c.contend(toWebhook(t, "new"), relay.Config{})
		n := c.trickle(50)
		r.wantRefused(`the relay "asleep" publishes to kafka`, "--take-over kafka")

		r = c.contend(toWebhook(t, "new"), relay.Config{TakeOver: "kafka"})
		r.wantGot(n + c.trickle(1))
		c.wantMix("")
	})
}

func TestDrainIsRefusedBesideARival(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		a := c.contend(discard.New(), relay.Config{})
		time.Sleep(aPoll)
		r := newRelay(t, c.o, toStdout(t), relay.Config{})
		c.must(r.Admit(t.Context()))
		c.fill("0", 10, 10)
		c.must(r.Drain(t.Context(), nil))
		time.Sleep(aPoll)
		for _, err := range []error{r.Drain(t.Context(), nil), r.Admit(t.Context())} {
			if !errors.Is(err, outbox.ErrNotReady) {
				t.Errorf("got %v, want a refusal", err)
			}
		}
		a.wantGot(10)
		a.stop()
		c.must(r.Admit(t.Context()))
		c.fill("0", 10, 10)
		c.must(r.Drain(t.Context(), nil))
		if !r.Empty(t.Context()) {
			t.Error("the relay publishes nothing, although its rival has stopped")
		}
	})
}

func TestAgreeingRelaysCompareOnlyAtTheStart(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		cfg := relay.Config{PurgeEvery: 24 * time.Hour}
		c.contend(toWebhook(t, "a"), cfg)
		c.contend(toWebhook(t, "b"), cfg)
		time.Sleep(aPoll)
		c.count()
		c.trickle(100)
		if ops := c.count(); ops["entries"]+ops["swap"]+ops["clock"] > 0 {
			t.Errorf("the relays have used the control table: %v", ops)
		}
	})
}

// A relay that cannot look for rivals takes nothing, and starts once it can.
func TestLookForRivalsFails(t *testing.T) {
	for _, failing := range []string{"entries", "swap", "clock"} {
		withControls(t, 2, func(t *testing.T, c *controlled) {
			until := time.Now().Add(time.Minute)
			c.Fail = func(op string) error {
				if op == failing && time.Now().Before(until) {
					return errors.New("permission denied")
				}
				return nil
			}
			c.fill("0", 10, 10)
			log := &events{}
			r := newRelay(t, c.o, discard.New(), relay.Config{Observer: log})
			c.must(r.Drain(t.Context(), nil))
			if count[relay.Erred](log) == 0 || count[relay.Claimed](log) > 0 {
				t.Errorf("while %s fails: got %v, want an error and no claim", failing, log.list)
			}
			time.Sleep(time.Minute)
			c.must(r.Drain(t.Context(), nil))
			if !r.Empty(t.Context()) {
				t.Errorf("after %s has failed: the messages are still there", failing)
			}
		})
	}
}
