package demo_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/demo"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/postgres"
)

// subscribe runs the demo with subscribers, and checks the report. engines names the producer's engine, and then the subscribers'.
func subscribe(t *testing.T, engines string, env []string, args ...string) {
	t.Helper()
	cmd, folder := command(t, env, append(args, "--subscribers", "--orders", "12", "--writers", "2", "--seed", "42", "--json")...)
	out, err := cmd.CombinedOutput()
	var r demo.SubscribersReport
	if err != nil || json.Unmarshal(out, &r) != nil || !r.OK || r.RelaysKilled != 1 || r.Committed != 5*12+1 || r.RolledBack == 0 {
		t.Fatalf("the demo (error %v) did not report success with one killed relay and a rollback: %s", err, out)
	}
	got := []string{r.Engine}
	for i, s := range r.Subscribers {
		got = append(got, s.Engine)
		if away := i > 0; s.Effects != r.Committed || away != (s.CaughtUp > 0) {
			t.Errorf("got %+v, want %d effects, and a catch-up of all but the first subscriber", s, r.Committed)
		}
	}
	if !slices.Equal(got, strings.Fields(engines)) {
		t.Errorf("the demo ran on %s, want %s", got, engines)
	}
	empty(t, folder)
}

func TestSubscribers(t *testing.T) {
	t.Parallel()
	subscribe(t, "sqlite sqlite sqlite sqlite", nil)
}

// The producer and two subscribers use two schemas. Dropping one fails if the demo leaves a table behind.
func TestSubscribersOnAServer(t *testing.T) {
	dsn := optin.Servers(t, "postgres")[0].DSN
	db, err := postgres.Open(dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var env []string
	for _, variable := range []string{"PRODUCER", "SUBSCRIBERS"} {
		schema := "demo_" + strings.ToLower(rand.Text()[:10])
		if _, err := db.ExecContext(t.Context(), "CREATE SCHEMA "+schema); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if _, err := db.ExecContext(context.Background(), "DROP SCHEMA "+schema); err != nil {
				t.Errorf("cannot drop the schema, so the demo left something in it: %v", err)
			}
		}()
		env = append(env, variable+"="+dsns.With(dsn, "search_path", schema))
	}
	subscribe(t, "postgres postgres postgres sqlite", env, "--dsn", "env:PRODUCER", "--dsn", "env:SUBSCRIBERS", "--dsn", "env:SUBSCRIBERS")
}
