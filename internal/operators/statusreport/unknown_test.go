package statusreport

import (
	"context"
	"errors"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestOnlyTimeoutOfSecondSearchCounts(t *testing.T) {
	type search = func(context.Context) (int, error)
	var (
		none   = func(context.Context) (int, error) { return 0, nil }
		one    = func(context.Context) (int, error) { return 1, nil }
		broken = func(context.Context) (int, error) { return 0, errors.New("denied") }
		slow   = func(ctx context.Context) (int, error) { <-ctx.Done(); return 0, ctx.Err() }
	)
	bubble.Test(t, func(t *testing.T) {
		for i, test := range []struct {
			first, second search
			want          bool
		}{{none, none, true}, {none, slow, true}, {none, broken, false}, {none, one, false}, {slow, none, false}, {one, none, false}} {
			if got := findsNone(t.Context(), glance, test.first, test.second); got != test.want {
				t.Errorf("case %d: findsNone = %v, want %v", i, got, test.want)
			}
		}
	})
}
