package class

import (
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/handling"
)

func (r *rig) handler(rules handling.Rules) *Class {
	return r.Of(r.now, "orders", Traits{Name: "placed", Rules: &rules})
}

// deadlock fails two batches after a second, and returns for how many seconds the handler then gets single messages.
func (r *rig) deadlock(c *Class) (seconds int) {
	began := r.now
	r.pass(time.Second)
	c.FallBack(r.now, began)
	c.FallBack(r.now, began)
	for ; c.BatchSize(r.now) == 1; seconds++ {
		r.pass(time.Second)
	}
	return seconds
}

func TestFallbackGrowsWhileBatchesFail(t *testing.T) {
	r := newRig(t)
	c := r.handler(handling.Rules{Batch: 100})
	got := []int{r.deadlock(c), r.deadlock(c), r.deadlock(c), r.deadlock(c)}
	r.pass(time.Minute)
	got = append(got, r.deadlock(c))
	if want := []int{8, 64, 64, 64, 8}; !slices.Equal(got, want) {
		t.Errorf("the fallbacks lasted %v seconds, want %v", got, want)
	}
}

func TestSharedTransactionsStayShort(t *testing.T) {
	for _, c := range []struct {
		took           time.Duration
		messages, want int
	}{
		{0, 1, 32},
		{20 * time.Millisecond, 1, 10},
		{640 * time.Millisecond, 32, 10},
		{time.Second, 1, 1},
	} {
		r := newRig(t)
		class := r.handler(handling.Rules{Batch: 32, Shares: true})
		class.Called(c.took, c.messages, true)
		if got := class.BatchSize(r.now); got != c.want {
			t.Errorf("after %d messages in %v, the size is %d, want %d", c.messages, c.took, got, c.want)
		}
	}
}

func TestFallbackEndsIfSingleMessagesAreSlower(t *testing.T) {
	for single, want := range map[time.Duration]int{time.Millisecond: 1, 100 * time.Millisecond: 100} {
		r := newRig(t)
		c := r.handler(handling.Rules{Batch: 100})
		for range 100 {
			c.Called(100*time.Millisecond, 100, true)
		}
		c.Called(10*time.Second, 100, false)
		c.FallBack(r.now, r.now.Add(-10*time.Second))
		c.Called(single, 1, true)
		if got := c.BatchSize(r.now); got != want {
			t.Errorf("if a single message takes %v, the size is %d, want %d", single, got, want)
		}
	}
}
