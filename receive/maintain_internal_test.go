package receive

import (
	"log/slog"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/sqlite"
)

// A search without a mark reads all retries of the next hour.
func TestSearchForRequeuedKeepsItsMark(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := sqlite.Open(t.TempDir() + "/test.db")
	must(err)
	defer db.Close()
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	must(err)
	_, err = o.Migrate(t.Context())
	must(err)
	r, err := New(o, Config{Name: "billing", Logger: slog.New(slog.DiscardHandler)})
	must(err)
	must(r.redecode(t.Context()))
	if r.redecoded == 0 {
		t.Error("the receiver has kept no mark")
	}
}
