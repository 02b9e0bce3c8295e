package inbox_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/outboxtest"
)

// These could otherwise pass as duplicates: every key is past revision 0, and a server may cut a key.
func TestHandleNextRefusesBadRevisions(t *testing.T) {
	o := outboxtest.New(t, outbox.Config{})
	in, err := inbox.New(o.Dialect(), inbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("k", inbox.MaxKey+1)
	for key, revision := range map[string]int64{"k": 0, "k\x00": 1, "k\xff": 1, long: 1} {
		_, err := in.HandleNext(t.Context(), o.DB(), "billing", key, revision, func(context.Context, *sql.Tx) error { return nil })
		if !errors.Is(err, outbox.ErrInvalid) {
			t.Errorf("key %.9q, revision %d: got %v, want ErrInvalid", key, revision, err)
		}
	}
}
