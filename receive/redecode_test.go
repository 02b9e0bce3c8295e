package receive_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var withPlain = receive.Config{Plain: true}

// plainStep returns a plain message with a name such as "a1", whose first letter is its key.
func plainStep(name string) receive.Delivery {
	return receive.Delivery{ID: name, Topic: "t", Key: name[:1], Body: fmt.Appendf(nil, "%q", name)}
}

// eventStep is like plainStep for a CloudEvent.
func eventStep(name string) receive.Delivery {
	return receive.Delivery{ID: name, Topic: "t", Body: fmt.Appendf(nil, `{"specversion":"1.0","source":"/s","type":"t","id":%q,"subject":%q,"data":%[1]q}`, name, name[:1])}
}

// brokenStep is like eventStep without the last brace.
func brokenStep(name string) receive.Delivery {
	d := eventStep(name)
	d.Body = d.Body[:len(d.Body)-1]
	return d
}

// wantNames lets the receiver do its upkeep, and runs a relay. It checks the order within each key of what that publishes.
func (f *fixture) wantNames(want string) {
	f.t.Helper()
	time.Sleep(20 * time.Second)
	var broker outboxtest.Publisher
	r, err := relay.New(f.o, &broker, relay.Config{UntilEmpty: true, Observer: relay.ObserverFunc(func(relay.Event) {})})
	f.must(err)
	f.must(r.Run(f.t.Context()))
	got, wanted := make(map[string]string), make(map[string]string)
	for _, m := range broker.Messages() {
		got[m.Key] += strings.Trim(string(m.Payload), `"`)
	}
	for name := range strings.FieldsSeq(want) {
		wanted[name[:1]] += name
	}
	if fmt.Sprint(got) != fmt.Sprint(wanted) {
		f.t.Fatalf("published %v, want %v", got, wanted)
	}
}

// requeueAll requeues all dead letters, and returns their number and the notes.
func (f *fixture) requeueAll(opts outbox.RequeueOptions) (int, string) {
	f.t.Helper()
	s, err := f.o.SelectRequeueWith(f.t.Context(), outbox.Filter{All: true}, opts)
	f.must(err)
	defer s.Close()
	operator, err := f.o.As("ann", "a test")
	f.must(err)
	n, err := operator.Apply(f.t.Context(), s)
	f.must(err)
	return n, strings.Join(s.Notes(), "\n")
}

// correct edits the dead letter of a broken step.
func (f *fixture) correct(name string) {
	f.t.Helper()
	operator, err := f.o.As("ann", "a test")
	f.must(err)
	for _, m := range f.dead() {
		if string(f.payload(m.ID)) == string(brokenStep(name).Body) {
			f.must(operator.RequeueEdited(f.t.Context(), outbox.Edit{ID: m.ID, Payload: eventStep(name).Body}))
			return
		}
	}
	f.t.Fatalf("%s is not dead", name)
}

func TestCorrectedSettingsDecodeBeforeAnythingNewer(t *testing.T) {
	for _, dead := range []bool{true, false} { // otherwise no relay has seen them
		bubble.Test(t, func(t *testing.T) {
			f := start(t, receive.Config{})
			f.store(plainStep("a1"), plainStep("b1"), plainStep("a2"))
			if dead {
				f.wantNames("")
			}
			f.stop()
			f = f.restart(withPlain)
			f.store(plainStep("a3"))
			if f.wantNames("a1 a2 a3 b1"); len(f.dead()) > 0 {
				t.Errorf("%d dead letters are left", len(f.dead()))
			}
		})
	}
}

func TestRollingDeployDecodesBeforeAnythingNewer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		old := start(t, receive.Config{})
		old.store(plainStep("a1"))
		standby := startOn(t, old.o, withPlain)
		standby.wantNames("a1")
		old.store(plainStep("a2"))
		old.stop()
		standby.store(plainStep("a3"))
		standby.wantNames("a2 a3")
	})
}

func TestReceiverReadsOnIfItCannotDecodeAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		f.store(plainStep("a1"))
		f.wantNames("")
		f.exec(`CREATE TRIGGER stubborn BEFORE UPDATE OF headers ON outbox_parked BEGIN SELECT RAISE(ABORT, 'no'); END`)
		f = f.restart(withPlain)
		<-f.offer(plainStep("a2")) // the receiver insists on it
		if f.wantNames("a1 a2"); !strings.Contains(f.log.String(), "and reads on") {
			t.Errorf("the log lacks the warning:\n%s", f.log.String())
		}
	})
}

func TestUndecodableMessageNeedsConsentToFollowANewerOne(t *testing.T) {
	for _, waits := range []bool{true, false} {
		bubble.Test(t, func(t *testing.T) {
			f := start(t, receive.Config{})
			f.store(plainStep("a1"), plainStep("b1"), eventStep("a2"), plainStep("a3"))
			published := "a2 a3 b1"
			if !waits {
				f.wantNames("a2")
				published = "a3 b1"
			}
			f.stop()
			f = f.restart(withPlain)
			if f.wantNames(published); !strings.Contains(f.log.String(), "requeue them with --reorder") {
				t.Errorf("the log lacks the remedy:\n%s", f.log.String())
			}

			f.requeueAll(outbox.RequeueOptions{})
			f.wantNames("")
			if dead := f.dead(); len(dead) != 1 || !strings.Contains(dead[0].Reason, frozen.PassedAdvice) {
				t.Fatalf("got the dead letters %+v, want one with the remedy", dead)
			}
			if n, notes := f.requeueAll(outbox.RequeueOptions{}); n != 0 || !strings.Contains(notes, "leaves out 1 undecodable message") {
				t.Errorf("another requeue takes %d messages, with the notes %q", n, notes)
			}
			if n, _ := f.requeueAll(outbox.RequeueOptions{Reorder: true}); n != 1 {
				t.Errorf("a requeue that may reorder takes %d messages, want 1", n)
			}
			f.wantNames("a1")
		})
	}
}

func TestEditsKeepTheOrderOfArrival(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		f.store(brokenStep("a1"), brokenStep("a2"), brokenStep("b1"), brokenStep("b2"), brokenStep("c1"), eventStep("c2"))
		f.wantNames("c2")
		f.requeueAll(outbox.RequeueOptions{}) // each is stored anew, behind c2
		f.wantNames("")
		f.correct("a1")
		f.correct("b2")
		f.correct("c1")
		f.wantNames("a1 b2")
		f.correct("a2")
		f.correct("b1")
		if f.wantNames("a2"); len(f.dead()) != 2 {
			t.Errorf("got %d dead letters, want b1 and c1", len(f.dead()))
		}
	})
}

func TestPurgeMayHideThatAKeyHasGoneOn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		keyless := plainStep("x1")
		keyless.Key = ""
		f.store(plainStep("a1"), eventStep("a2"), keyless)
		f.wantNames("a2")
		time.Sleep(time.Second)
		_, err := f.o.Purge(t.Context(), 0, 0)
		f.must(err)
		time.Sleep(time.Second)
		f.store(plainStep("a3"))
		f = f.restart(withPlain)
		time.Sleep(time.Second)
		if got := f.drain(); len(got) != 1 || got[0].Key != "" || len(f.dead()) != 2 {
			t.Errorf("published %+v, and %d letters are dead; want only the message without a key, and a1 and a3 dead", got, len(f.dead()))
		}
		f.requeueAll(outbox.RequeueOptions{Reorder: true})
		f.wantNames("a1 a3")
	})
}

func TestSenderCannotChooseAMessagesPlace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		first, second := plainStep("a1"), eventStep("a2")
		first.Headers = pairs(frozen.OrderHeader, frozen.AnyOrder, frozen.ArrivalHeader, "99 9999999999999999")
		second.Headers = pairs(frozen.ArrivalHeader, "-1 1")
		f.store(first, second)
		f.stop()
		f.restart(withPlain).wantNames("a2")
	})
}
