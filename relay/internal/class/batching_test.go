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
	if want := []int{4, 16, 64, 64, 4}; !slices.Equal(got, want) {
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
		{2 * time.Second, 32, 1},
		{time.Second, 1, 1},
	} {
		r := newRig(t)
		class := r.handler(handling.Rules{Batch: 32, Shares: true})
		class.Handled(r.now, r.now.Add(-c.took), c.messages)
		if got := class.BatchSize(r.now); got != c.want {
			t.Errorf("after %d messages in %v, the size is %d, want %d", c.messages, c.took, got, c.want)
		}
	}
}

func TestOnlyHandlerYieldsToABroker(t *testing.T) {
	r := newRig(t)
	c := r.handler(handling.Rules{Only: true})
	got := []bool{c.IsOnlyHandler()}
	r.topic("invoices")
	got = append(got, c.IsOnlyHandler())
	r.pass(2 * memory)
	got = append(got, r.handler(handling.Rules{Only: true}).IsOnlyHandler())
	if want := []bool{true, false, true}; !slices.Equal(got, want) {
		t.Errorf("before, beside and after a broker's topic: got %v, want %v", got, want)
	}
}
