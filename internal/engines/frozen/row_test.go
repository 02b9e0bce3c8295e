package frozen

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
)

// These texts are stored, so they must keep their meaning.
func TestDecodeDiscarded(t *testing.T) {
	const expired = "its deadline passed"
	for reason, want := range map[string]Decoded{
		"refused":                       {State: "discarded", Reason: "refused", Unmarked: "refused"},
		"[outbox due] 1900000000000001": {State: "discarded", Due: 1900000000000001},
		"[outbox due] soon":             {State: "discarded", Reason: "[outbox due] soon", Unmarked: "[outbox due] soon"},
		"503":                           {State: "discarded", Reason: "503", Unmarked: "503"},
		"[outbox recovered] refused":    {State: "discarded", Reason: "refused", Unmarked: "refused", Recovered: true},
		ShelvedText:                     {State: "discarded", Unmarked: ShelvedText},
		CrashedText:                     {State: "discarded", Reason: CrashedText, Unmarked: CrashedText},
		expired:                         {State: "expired", Reason: expired, Unmarked: expired},
		"[outbox recovered] " + expired: {State: "expired", Reason: expired, Unmarked: expired, Recovered: true},

		expired + ": 503": {State: "expired", Reason: "503", Unmarked: expired + ": 503"},
		expired + ": ":    {State: "expired", Reason: expired, Unmarked: expired + ": "},
		expired + " by":   {State: "discarded", Reason: expired + " by", Unmarked: expired + " by"},
		"[outbox recovered] " + expired + ": 503": {State: "expired", Reason: "503", Unmarked: expired + ": 503", Recovered: true},
	} {
		if got := Decode(Stored{State: "discarded", Reason: reason}); got != want || !got.Dropped() {
			t.Errorf("a discard with the reason %q is %+v, want %+v", reason, got, want)
		}
	}
}

func TestDecode(t *testing.T) {
	shelf := time.Date(2110, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()
	why := map[string]string{"outbox-reason": "a gap"}
	for _, tt := range []struct {
		stored Stored
		want   Decoded
	}{
		{Stored{State: "retry", DueIn: dialect.MaxDelay}, Decoded{State: "retry"}},
		{Stored{State: "retry", DueIn: dialect.MaxDelay + 1}, Decoded{State: "shelved"}},
		{Stored{State: "retry", Due: shelf - 1}, Decoded{State: "retry", Due: shelf - 1}},
		{Stored{State: "retry", Due: shelf}, Decoded{State: "shelved", Due: shelf}},
		{Stored{State: "retry", Reason: ShelvedText}, Decoded{State: "retry", Reason: ShelvedText, Unmarked: ShelvedText}},
		{Stored{State: "scheduled", Due: shelf}, Decoded{State: "scheduled", Due: shelf}},
		{Stored{State: "dead", Reason: "[outbox due] 1"}, Decoded{State: "dead", Reason: "[outbox due] 1", Unmarked: "[outbox due] 1"}},
		{Stored{State: "published", Reason: "503"}, Decoded{State: "published", Reason: "503", Unmarked: "503"}},
		{Stored{State: "published", Reason: BegunText}, Decoded{State: "published", Unmarked: BegunText}},
		{Stored{State: "published", Reason: CrashedText}, Decoded{State: "published", Unmarked: CrashedText}},
		{Stored{State: "scheduled", Type: "outbox.lost"}, Decoded{State: "scheduled", Loss: true}},
		{Stored{State: "discarded", Type: "outbox.lost", Reason: "[outbox due] 1"}, Decoded{State: "discarded", Due: 1, Loss: true}},
		{Stored{State: "dead", Type: "outbox.lost", Headers: why}, Decoded{State: "dead", Loss: true}},
		{Stored{State: "dead", Type: "outbox.lost"}, Decoded{State: "dead"}},
		{Stored{State: "dead", Type: "outbox.undecodable", Headers: why}, Decoded{State: "dead", Undecodable: true}},
	} {
		if got := Decode(tt.stored); got != tt.want {
			t.Errorf("Decode(%+v) = %+v, want %+v", tt.stored, got, tt.want)
		}
	}
}

func TestRecoveredFitsTheColumn(t *testing.T) {
	stored := RecoveredReason(strings.Repeat("ä", dialect.MaxReason/2))
	if len(stored) > dialect.MaxReason || !utf8.ValidString(stored) || !decodeDiscarded(stored).Recovered {
		t.Errorf("got %q, want valid text of at most %d bytes with the mark", stored, dialect.MaxReason)
	}
}
