package serve

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// The probes pass for as long as a real relay obeys a pause.
func TestProbesPassUnderAPause(t *testing.T) {
	for _, scope := range []outbox.Scope{{}, {Topic: "t"}} {
		t.Run(scope.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ob := outboxtest.New(t, outbox.Config{})
				if err := uitest.Operator(t, ob, "").Pause(t.Context(), scope, 0); err != nil {
					t.Fatal(err)
				}
				s, f := testSite(t.Context(), t, ob)
				runSingle(t.Context(), t, f)
				for range 7 {
					uitest.Put(t, ob, outbox.Message{Topic: "t", Type: "x"})
					time.Sleep(time.Minute)
					for _, path := range []string{"/readyz", "/healthz"} {
						if code, body := ask(t, s, path); code != 200 {
							t.Fatalf("%s is %d %q", path, code, body)
						}
					}
				}
			})
		})
	}
}

func TestFullReceiverIsReadyUnderAPause(t *testing.T) {
	ob := uitest.NewBox(t, 1)
	receiver, err := receive.New(ob, receive.Config{Name: "billing", MaxBacklog: 1})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() {
		ended <- receiver.Run(t.Context(), uitest.Source{Bodies: []string{uitest.Event(uuid.New()), uitest.Event(uuid.New())}})
	}()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	r := &probedReceiver{Receiver: receiver, outbox: ob}
	pause := func(s outbox.Scope) {
		t.Helper()
		if err := uitest.Operator(t, ob, "").Pause(t.Context(), s, 0); err != nil {
			t.Fatal(err)
		}
	}
	pause(outbox.Scope{Topic: "another"})
	await.True(t, "the receiver to be unready", func() bool { return strings.Contains(r.unready(t.Context()), "at its limit") })
	pause(outbox.Scope{})
	await.True(t, "the receiver to be ready", func() bool { return r.unready(t.Context()) == "" })
}
