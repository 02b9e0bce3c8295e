package shop

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestGateLeavesRoomForOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g := &gate{size: 4}
		shares := []*share{{gate: g}, {gate: g}, {gate: g}, {gate: g}}
		var ends []context.CancelFunc
		for _, i := range []int{0, 0, 0, 0, 1, 2, 3} {
			ctx, end := context.WithCancel(t.Context())
			ends = append(ends, end)
			go func() {
				defer shares[i].enter(ctx)()
				<-ctx.Done()
			}()
			synctest.Wait()
		}
		expect := func(want [4]int) {
			t.Helper()
			synctest.Wait()
			if got := [4]int{shares[0].used, shares[1].used, shares[2].used, shares[3].used}; got != want {
				t.Errorf("connections by outbox = %v, want %v", got, want)
			}
		}
		expect([4]int{2, 1, 1, 0})
		ends[0]() // the new outbox gets the connection, ahead of the busy outbox's waiting calls
		expect([4]int{1, 1, 1, 1})
		for _, end := range ends {
			end()
		}
		expect([4]int{})
	})
}
