package main

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestDelaysOfChunksOverlap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		client, proxy := net.Pipe()
		go func() {
			defer client.Close()
			for _, chunk := range []string{"a", "b", "c"} {
				_, _ = client.Write([]byte(chunk))
			}
		}()
		var got strings.Builder
		began := time.Now()
		err := copyLate(t.Context(), &got, proxy, func(d time.Duration) error {
			time.Sleep(d)
			return nil
		})
		if took := time.Since(began); err != nil || got.String() != "abc" || took != proxyDelay {
			t.Errorf("got %q after %v (%v), want abc after %v", &got, took, err, proxyDelay)
		}
	})
}

// A busy machine only lengthens the round trip, so the lower bound always holds.
func TestDistantDatabaseAnswersLate(t *testing.T) {
	onServers(t, func(t *testing.T, dsn string) {
		d := testDatabase(t, dsn)
		if err := d.moveAway(t.Context()); err != nil {
			t.Fatal(err)
		}
		if ms, err := d.roundTrip(t.Context()); err != nil || ms < 1 {
			t.Errorf("got a round trip of %v ms (%v), want at least 1", ms, err)
		}
	})
}
