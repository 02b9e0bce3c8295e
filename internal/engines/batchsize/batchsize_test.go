package batchsize

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

var errSlow = errors.New("slow")

// table is a fake store that refuses steps of more than fits rows.
type table struct {
	dialect.Store
	rows, fits int
	asked      []int
}

func (*table) OverLimit(err error) bool { return errors.Is(err, errSlow) }

func (t *table) take(n int) (int, error) {
	if t.asked = append(t.asked, n); n > t.fits {
		return 0, errSlow
	}
	n = min(n, t.rows)
	t.rows -= n
	return n, nil
}

func TestAll(t *testing.T) {
	for name, c := range map[string]struct {
		rows, fits, limit, want int
		asked                   []int
	}{
		"steps fit":       {250, 100, 0, 250, []int{100, 100, 100}},
		"steps shrink":    {15, 10, 0, 15, []int{100, 25, 6, 6, 6}},
		"up to the limit": {99, 30, 60, 60, []int{60, 25, 25, 10}},
	} {
		store := &table{rows: c.rows, fits: c.fits}
		n, err := new(Size).All(t.Context(), store, 100, c.limit, store.take)
		if n != c.want || err != nil || !slices.Equal(store.asked, c.asked) {
			t.Errorf("%s: All returned %d, %v with the steps %v, want %d with the steps %v", name, n, err, store.asked, c.want, c.asked)
		}
	}
}

func TestStepsGrowAgain(t *testing.T) {
	var size Size
	store := &table{rows: 10_000}
	if _, err := size.All(t.Context(), store, 100, 0, store.take); !errors.Is(err, errSlow) || !strings.Contains(err.Error(), "raise the limit") {
		t.Fatalf("when no step fits, All returned %v, want the server's error and advice to raise the limit", err)
	}
	store.fits = 100
	if n, err := size.All(t.Context(), store, 100, 0, store.take); n != 10_000 || err != nil || size.Of(100) != 100 {
		t.Errorf("All returned %d, %v, and the next step is %d, want 10000 rows and a step of 100", n, err, size.Of(100))
	}
}

func TestOtherErrorsEndTheWork(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for ctx, fault := range map[context.Context]error{t.Context(): errors.New("denied"), ended: errSlow} {
		n, err := new(Size).All(ctx, &table{}, 100, 0, func(int) (int, error) { return 3, fault })
		if n != 3 || !errors.Is(err, fault) {
			t.Errorf("All returned %d, %v, want 3, %v", n, err, fault)
		}
	}
}
