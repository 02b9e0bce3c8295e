package receive

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
)

// The count of edits must not make the headers too large to store.
func TestEditedHeaderNeedsRoom(t *testing.T) {
	const room = maxHeaders - len(`{"filler":"","`+outbox.HeaderEdited+`":"1"}`)
	for size, want := range map[int]string{room: "1", room + 1: ""} {
		headers := map[string]string{"filler": strings.Repeat("x", size)}
		addIfRoom([]message{{Message: outbox.Message{Headers: headers}}}, outbox.HeaderEdited, "1")
		if got := headers[outbox.HeaderEdited]; got != want {
			t.Errorf("beside %d bytes, the count of edits is %q, want %q", size, got, want)
		}
		if got := len(headers["filler"]); got != size {
			t.Errorf("the other header has %d bytes, want %d", got, size)
		}
	}
}
