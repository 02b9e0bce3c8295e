package frozen

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
)

// These texts are stored, so they must keep their meaning.
func TestParse(t *testing.T) {
	for stored, want := range map[string]DoneReason{
		"refused":                       {Text: "refused"},
		"[outbox due] 1900000000000001": {Due: 1900000000000001},
		"[outbox due] soon":             {Text: "[outbox due] soon"},
		"503":                           {Text: "503"},
		"[outbox recovered] refused":    {Text: "refused", Recovered: true},
	} {
		if got := ParseDoneReason(stored); got != want {
			t.Errorf("ParseDoneReason(%q) = %+v, want %+v", stored, got, want)
		}
	}
}

func TestRecoveredFitsTheColumn(t *testing.T) {
	stored := RecoveredReason(strings.Repeat("ä", dialect.MaxReason/2))
	if len(stored) > dialect.MaxReason || !utf8.ValidString(stored) || !ParseDoneReason(stored).Recovered {
		t.Errorf("got %q, want valid text of at most %d bytes with the mark", stored, dialect.MaxReason)
	}
}
