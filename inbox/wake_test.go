package inbox_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestCommitWakesTheRelay(t *testing.T) {
	o, ctx := outboxtest.New(t, outbox.Config{}), t.Context()
	in, err := inbox.New(o.Dialect(), inbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var woken []int
	defer o.OnWakeLanes(func(lanes []int) {
		if stats, err := o.Stats(ctx); stats.Ready != 1 {
			t.Errorf("a wake-up found %d messages (%v), want the committed one", stats.Ready, err)
		}
		woken = append(woken, lanes...)
	})()
	for _, result := range []error{errors.New("rolled back"), nil} {
		if _, err := in.Handle(ctx, o.DB(), "billing", "1", func(ctx context.Context, tx *sql.Tx) error {
			_, err := o.Enqueue(ctx, tx, outbox.Message{Topic: "invoices", Key: "k", Type: "billed"})
			return errors.Join(err, result)
		}); !errors.Is(err, result) {
			t.Fatal(err)
		}
	}
	if want := []int{dialect.LaneOfKey(dialect.KeyHash("k"), o.Tables().Lanes)}; !slices.Equal(woken, want) {
		t.Errorf("woke the lanes %v, want %v", woken, want)
	}
}
