package move

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestPositionsNeedNoController(t *testing.T) {
	withoutRules := func() (*side, dialect.Keeper) {
		box := outboxtest.New(t, outbox.Config{})
		e := engine.New(box.Dialect(), struct {
			dialect.Store
			dialect.Keeper
		}{box.Store(), engine.Of(box).Keeper})
		return &side{box: box, engine: e, cfg: Config{Wait: time.Minute}}, e.Keeper
	}
	from, source := withoutRules()
	to, target := withoutRules()
	want := dialect.Entry{Kind: position.Kind, Name: "c5c464c35192c58b830baf06ce661ed9", Number: 1, Value: `{"offset":"7"}`}
	if _, err := source.Swap(t.Context(), from.box.DB(), 0, want); err != nil {
		t.Fatal(err)
	}
	m := mover{from: from, to: to}
	if err := m.copyPositions(t.Context()); err != nil {
		t.Fatal(err)
	}
	got, err := target.Entries(t.Context(), to.box.DB(), position.Kind)
	if err != nil || len(got) != 1 || got[0] != want {
		t.Errorf("the target has %v (%v), want %v", got, err, want)
	}
}
