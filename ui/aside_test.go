package ui_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

func TestSetAsideIsNoFailure(t *testing.T) {
	for reason, failed := range map[string]bool{frozen.BacklogText: false, "away": true} {
		c, box := editor(t, editing, "1")
		// Times in the future keep the outbox from being late on a slow machine.
		_, err := box.DB().ExecContext(t.Context(), `UPDATE outbox_parked
			SET state = 'retry', attempts = 0, reason = ?, created_at = created_at + 3600000000, available_at = created_at + 3600000000`, reason)
		if err != nil {
			t.Fatal(err)
		}
		ifWaiting, ifFailed := c.sees, c.misses
		if failed {
			ifWaiting, ifFailed = c.misses, c.sees
		}
		ifWaiting(c.get("/"), "none has failed")
		ifWaiting(c.get("/parked/1"), "It waits for its turn")
		shop := client{t, uitest.NewShop(t, editing, ui.Member{Name: "a", Outbox: box}), "jo"}
		ifFailed(shop.lists("/", map[bool]string{false: "a ok", true: "a retrying"}[failed]), "Top reason")
	}
}
