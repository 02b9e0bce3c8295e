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
	for grouped, want := range map[bool]string{true: "01941f29-7c00-7673-a1af-a240645cf5ab", false: "01941f29-7c00-742f-941f-570435e504d5"} {
		tx := new(sql.Tx)
		end := new(followup.Attempt).Start(tx, followup.Cause{
			Inbox: dialect.Tables{Schema: "a", Prefix: "in"}, Consumer: "billing", Group: "g", Source: "s", Grouped: grouped, Handler: 2,
			ID: uuid.MustParse("01941f29-7c00-7000-8000-000000000001"), Edit: "{}",
		})
		kind := followup.Kind{Outbox: dialect.Tables{Schema: "b", Prefix: "out"}, Topic: "invoices", Type: "created", Key: "k", HasKey: true}
		if got := uuid.UUID(followup.In(tx).NextID(kind, []byte("p"), map[string]string{"i": "2", "h": "1"})); got.String() != want {
			t.Errorf("got %v, want %s", got, want)
		}
		end()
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
