package frozen_test

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlkey"
	"github.com/outbox-suite/outbox/internal/handling/position"
)

// Releases have stored these values. If this test fails, change the code back. TestTextsAreFrozen has the relays' notes.
func TestLiteralsAreFrozen(t *testing.T) {
	for _, tt := range []struct{ written, stored string }{
		{dialect.ExpiredReason, "its deadline passed"},
		{dialect.ShelfStart(0).Format(time.RFC3339), "2110-01-01T00:00:00Z"},
		{dialect.ShelfStart(1).Format(time.RFC3339), "2110-09-14T00:00:00Z"},
		{dialect.DueReason, "[outbox due] "},
		{frozen.RecoveredReason("refused"), "[outbox recovered] refused"},
		{frozen.LostType, "outbox.lost"},
		{frozen.LossDelay.String(), "438000h0m0s"},
		{frozen.UndecodableType, "outbox.undecodable"},
		{frozen.OrderHeader, "outbox-order"},
		{frozen.Passed, "passed"},
		{frozen.AnyOrder, "any"},
		{frozen.ArrivalHeader, "outbox-arrival"},
		{frozen.Arrival{Seq: 7, At: 1000}.String(), "7 1000"},
		{dialect.Erased, "erased"},
		{sqlkey.ErasedHex, hex.EncodeToString([]byte("erased"))},
		{frozen.ExpiryHeader, "expirytime"},
		{frozen.FormatExpiry(time.Unix(1, 5000)), "1970-01-01T00:00:01.000005Z"},
		{frozen.ReplayOfHeader, "replayof"},
		{frozen.EditedHeader, "outboxedited"},
		{frozen.ViaHeader, "originvia"},
		{frozen.RouteHeader, "originroute"},
		{frozen.FormatRoute("new orders", "eu.new orders"), "eu.new%20orders"},
		{frozen.ViaMark("a", "bc"), "ba7816bf8f01cfea"},
		{frozen.ReasonHeader, "outbox-reason"},
		{frozen.DeliveryHeader, "outbox-delivery"},
		{frozen.ReplacedHeader, "outbox-replaced-by"},
		{frozen.PartSuffix(0, 3), " (part 1 of 3)"},
		{frozen.Receipts, "outbox.received"},
		{dialect.MovingTo, "outbox moving to "},
		{dialect.MovedTo, "outbox moved to "},
		{dialect.MovingHere, "outbox moving here"},
		{dialect.RuleKind, "rule"},
		{position.Kind, "position"},
	} {
		if tt.written != tt.stored {
			t.Errorf("this release writes %q, but others read %q", tt.written, tt.stored)
		}
	}
}
