package waves_test

import (
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

type paused struct{}

func (paused) Valid(time.Time) bool { return false }
func (paused) Use(time.Time) bool   { return false }

func TestLaterWaveIsRecalledToo(t *testing.T) {
	ms := make([]relay.Message, 2)
	ms[0].Key, ms[1].Key = "k", "k"
	c, ctx := waves.NewCall("x", nil, ms), passthrough.WithPermit(t.Context(), paused{})
	errs := c.Run(ctx, func(open []int) error { c.Admit(ctx, open[:1]); return nil })
	if !errors.Is(errs[1], passthrough.ErrRecalled) {
		t.Errorf("got %v, want a recall", errs[1])
	}
}
