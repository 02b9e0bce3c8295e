package demo_test

import (
	"encoding/json"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/demo"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestShop(t *testing.T) {
	level.Long(t, "runs the demo's services")
	for engine, outboxes := range map[string]int{"sqlite": 3, "postgres": 4} {
		t.Run(engine, func(t *testing.T) {
			cmd, folder := command(t, nil, "--shop", "--orders", "12", "--writers", "2", "--seed", "42", "--json")
			if engine != "sqlite" {
				cmd.Args = append(cmd.Args, "--dsn", "env:SERVER")
				cmd.Env = append(cmd.Env, "SERVER="+optin.Servers(t, engine)[0].DSN)
			}
			out, err := cmd.CombinedOutput()
			var r demo.ShopReport
			if err != nil || json.Unmarshal(out, &r) != nil || !r.OK || r.RelaysKilled != 1 || len(r.Outboxes) != outboxes ||
				r.Move.To != engine || r.Outboxes[0].Engine != engine || r.Move.Waiting == 0 || !r.Move.Refused {
				t.Fatalf("the demo (error %v) did not report success with one killed relay and a move: %s", err, out)
			}
			for _, o := range r.Outboxes {
				if want := 5*12 + 1; o.Committed != want || o.Published != want || o.Effects != want {
					t.Errorf("got %+v, want %d committed, published and applied", o, want)
				}
			}
			empty(t, folder)
		})
	}
}
