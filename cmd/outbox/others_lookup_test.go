package main

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestEmptyLookupsNameOtherOutboxes(t *testing.T) {
	t.Parallel()
	elsewhere := cmdtest.Migrated(t)
	id := strings.TrimSpace(elsewhere.OK(`{"topic":"t","type":"t","available_in":"72h","data":"wrong"}`, "enqueue", "--print-ids"))
	namesOthers(t, "{}", "parked", "parked --json", "find "+id, "find --key k", "find --state expired", "find --state published", "show "+id,
		"replay --all", "edit --payload-file - --id "+id, "requeue --payload-file - --id "+id)
	listing := elsewhere.OK("", "parked", "--json", "--payload")
	namesOthers(t, strings.Replace(listing, `"wrong"`, `"right"`, 1), "edit")
}
