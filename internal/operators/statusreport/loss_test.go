package statusreport

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// The reason is as 0.5.0 stored it.
func TestOnlyTheDiscardNamesTheConsumer(t *testing.T) {
	loss := Loss{Reason: "let each producer run `outbox replay --since 2030-01-31T15:04:05Z`"}
	got := shell.Address(loss.Finding(), " --prefix billing")
	want := "outbox replay --since 2030-01-31T15:04:05Z; to acknowledge this, run `outbox discard --id " + loss.ID.String() + " --prefix billing`"
	if !strings.HasSuffix(got, want) {
		t.Errorf("got %s\nwant the end %s", got, want)
	}
}
