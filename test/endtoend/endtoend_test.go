package endtoend

import (
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"testing"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"
	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func TestMain(m *testing.M) {
	natstest.Serve()
	kafkatest.Serve()
	proctest.Serve("balancer", serveBalancer)
	// The driver prints an error for each connection that a restart cuts.
	_ = mysqldriver.SetLogger(log.New(io.Discard, "", 0))
	goredis.SetLogger(quiet{}) // the Redis client prints an error for each failed dial
	if text := os.Getenv(envChild); text != "" {
		if err := childMain(text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	status := optin.Main(m)
	if err := removeRabbitMQ(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = max(status, 1)
	}
	os.Exit(status)
}

// everyFault lists the faults injected for each pair of engine and broker. The seed decides their order.
var everyFault = []fault{relayDies, relayKilled, consumerDies, consumerKilled, handlerFails, brokerKilled, serverKilled}

func sizeOf(restarts bool) scale {
	s := scale{orders: 20, calm: 45, storm: 45, faults: everyFault}
	if level.Full() {
		s = scale{orders: 50, calm: 500, storm: 200, faults: slices.Repeat(everyFault, 3)}
	}
	if !restarts {
		s.faults = slices.DeleteFunc(slices.Clone(s.faults), func(f fault) bool { return f == serverKilled })
	}
	return s
}

// TestPairs tests each broker end to end, and each with another engine.
func TestPairs(t *testing.T) {
	level.Long(t, "kills servers and brokers")
	for _, b := range brokers {
		e := engineNamed(b.with)
		t.Run(e.name+"-"+b.name, func(t *testing.T) {
			shop, billing, server := e.databases(t)
			if server == nil {
				t.Logf("the database of %s is not restarted here", e.name)
			}
			r := newTrial(t, e, b, shop, billing, newPlan(level.Seed(t), sizeOf(server != nil)))
			r.database = server
			for _, f := range r.run().Summary() {
				t.Errorf("%v", f)
			}
			if t.Failed() {
				return
			}
			t.Logf("%d effects, %d deliveries more by %d faults, in %.1fs", len(r.seen), r.duplicates, len(r.plan.storm), time.Since(r.began).Seconds())
			// A consumer that dies between its commit and its
			// acknowledgement must have received its message again.
			if r.duplicates == 0 {
				t.Error("no message was delivered twice, want at least one redelivery caused by the faults")
			}
		})
	}
}
