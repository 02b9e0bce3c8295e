package wronghash

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
)

func TestNoteFitsAnyTopic(t *testing.T) {
	for _, topic := range []string{"a", strings.Repeat("a", maxTopic), strings.Repeat("a", 255), strings.Repeat("😀", 63), "a" + strings.Repeat("😀", 63), "\xff"} {
		if note := Note("01890a5d-ac96-774b-bcce-b302099a8051", topic); len(note) > 128 || !utf8.ValidString(note) || !IsNote(dialect.RelayState{Owner: note}) {
			t.Errorf("the note for topic %q is %q, want a note of at most 128 bytes of UTF-8", topic, note)
		}
	}
}

type host struct{ dialect.Store }

func (host) Routines() optional.Routines { return optional.Routines{} }

func TestRemedyNamesTheRoutineIfThereIsOne(t *testing.T) {
	if with, without := Remedy(host{}, "shop"), Remedy(struct{ dialect.Store }{}, "shop"); !strings.Contains(with, "shop_enqueue") || strings.Contains(without, "enqueue") {
		t.Errorf("the remedy is %q with routines and %q without, want shop_enqueue only in the first", with, without)
	}
}
