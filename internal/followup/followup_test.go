package followup_test

import (
	"database/sql"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/followup"
)

// Every part has its own value, so the id changes if one is left out.
func TestIDIsTheSameInEveryRelease(t *testing.T) {
	tx := new(sql.Tx)
	end := new(followup.Attempt).Start(tx, followup.Cause{
		Inbox: dialect.Tables{Schema: "a", Prefix: "in"}, Consumer: "billing", Group: "g", Source: "s", Handler: 2,
		ID: uuid.MustParse("01941f29-7c00-7000-8000-000000000001"), Edit: "{}",
	})
	defer end()
	kind := followup.Kind{Outbox: dialect.Tables{Schema: "b", Prefix: "out"}, Topic: "invoices", Type: "created", Key: "k", HasKey: true}
	const want = "01941f29-7c00-7673-a1af-a240645cf5ab"
	if got := uuid.UUID(followup.In(tx).NextID(kind)); got.String() != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestRunCoversOnlyItsTransactionUntilItEnds(t *testing.T) {
	type traced struct {
		dialect.Tx
		_ []string // so it cannot be compared
	}
	tx := new(sql.Tx)
	end := new(followup.Attempt).Start(traced{Tx: tx}, followup.Cause{})
	if followup.In(tx) == nil || followup.In(&traced{Tx: traced{Tx: tx}}) == nil {
		t.Error("a wrapper hides the run")
	}
	loop := new(traced)
	loop.Tx = loop
	for i, other := range []dialect.Tx{new(sql.Tx), traced{}, (*traced)(nil), loop} {
		if followup.In(other) != nil {
			t.Errorf("transaction %d has another's run", i)
		}
	}
	end()
	if followup.In(tx) != nil {
		t.Error("the run outlasts its end")
	}
}
