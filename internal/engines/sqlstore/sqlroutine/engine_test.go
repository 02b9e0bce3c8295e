package sqlroutine

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
)

type host struct{ dialect.Store }

func (host) Routines() optional.Routines { return optional.Routines{} }

func TestHashRemedyNamesTheRoutineIfThereIsOne(t *testing.T) {
	with, without := HashRemedy(engine.New(nil, host{}), "shop"), HashRemedy(engine.New(nil, struct{ dialect.Store }{}), "shop")
	if !strings.Contains(with, "shop_enqueue") || strings.Contains(without, "enqueue") {
		t.Errorf("the remedy is %q with routines and %q without, want shop_enqueue only in the first", with, without)
	}
}
