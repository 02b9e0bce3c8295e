package main

import (
	"context"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/receive"
)

// A run itself checks that each subscriber gets every message in order, and each effect once.
func TestSubscribers(t *testing.T) {
	onServers(t, func(t *testing.T, dsn string) {
		for args, want := range map[string]string{
			"-workloads read -only ours,ours-polling,watermill": "stall, read",
			"-workloads handle -measures drain":                 "watermill-same-tx",
		} {
			var out strings.Builder
			all := append(strings.Fields(args+" -subscribers 2 -rounds 1 -messages 50 -duration 20ms -dsn"), dsn)
			if err := run(t.Context(), all, &out); err != nil || !strings.Contains(out.String(), want) {
				t.Errorf("%s: run returned %v; want no error and %q in the output:\n%s", args, err, want, &out)
			}
		}
	})
}

// Offsets in memory would make a side look cheap. With those, every new instance would get the first message again.
func TestSubscribersStoreTheirOffsets(t *testing.T) {
	onServers(t, func(t *testing.T, dsn string) {
		field, err := choose(fanouts(readScene), "ours,watermill")
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range field {
			restart := measure[*subscriberTrial]{run: func(s *subscriberTrial, ctx context.Context) (_ []float64, err error) {
				p := s.pace()
				arrived := func(n int) bool {
					_, times := s.groups[0].broker.Times(n + 1)
					return times[n] != 0
				}
				await.True(t, "a new instance of "+c.name+" to skip the first message", func() bool {
					s.expect(p.Next + 2)
					err = s.during(ctx, func(ctx context.Context) error {
						for range 2 { // the second arrives after the offset of the first is stored
							if _, _, err := p.Run(ctx, 1); err != nil {
								return err
							}
							await.True(t, "the newest message", func() bool { return arrived(p.Next-1) || ctx.Err() != nil })
						}
						return nil
					})
					if err == nil {
						s.fanout, err = c.open(ctx, s)
					}
					return err != nil || !arrived(0)
				})
				return nil, err
			}}
			w := workload{tuning: tuning{batch: receive.Batch}, scene: readScene, subscribers: 1, rate: 100}
			if _, err := serverDSN(dsn).try(t.Context(), testDatabase(t, dsn), w, restart, c.open); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
	})
}
