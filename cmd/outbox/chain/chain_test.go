package chain_test

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	_ "github.com/outbox-suite/outbox/internal/testing/goclock"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

func TestSQLite(t *testing.T) {
	level.Gate(t, "runs minutes of virtual time")
	for n := range level.Load(40, 4) {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { run(t, files(t)) })
		})
	}
}

func TestServers(t *testing.T) {
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			enginetest.EachServer(t, engine, func(t *testing.T, server *containers.Server) {
				for n := range 2 {
					t.Run(fmt.Sprint(n), func(t *testing.T) {
						t.Parallel()
						run(t, onServer(t, engine, server.DSN))
					})
				}
			})
		})
	}
}

// actions lists what may happen. An action does nothing if it does not apply.
var actions = []func(*world){
	(*world).enqueueJob, (*world).reuseID,
	(*world).startInstance, (*world).stopInstance, (*world).stopConsumer, (*world).deploy, (*world).runTwin,
	(*world).switchToBroker, (*world).switchBack,
	(*world).pause, (*world).pace, (*world).expire, (*world).discard, (*world).discardReceived, (*world).erase, (*world).verifyEarly,
	(*world).catchUp, (*world).replay, (*world).replayDropped, (*world).replayReceived, (*world).handleAgain,
	(*world).purge, (*world).overrun, (*world).partition, (*world).removeSubscriber,
	(*world).backUp, (*world).restore, (*world).copyRows, (*world).move,
}

// run tries a part of the actions, so that those meet often.
func run(t *testing.T, s site) {
	t.Helper()
	w := newWorld(t, s)
	chosen := slices.DeleteFunc(slices.Clone(actions), func(func(*world)) bool { return w.oneIn(2) })
	chosen = append(chosen, (*world).startInstance)
	for range 3 {
		for range 12 {
			w.traffic()
			time.Sleep(oneOf(w, 0, time.Second, time.Second, 6*time.Second))
			oneOf(w, chosen...)(w)
		}
		w.traffic()
		w.rest()
	}
}
