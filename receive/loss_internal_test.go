package receive

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/sqlite"
)

// afterStats is a dialect whose store calls do before it returns its counts.
type afterStats struct {
	dialect.Dialect
	do func(context.Context) error
}

type afterStatsStore struct {
	dialect.Store
	do func(context.Context) error
}

func (d afterStats) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return afterStatsStore{s, d.do}, err
}

func (s afterStatsStore) Unwrap() dialect.Store { return s.Store }

func (s afterStatsStore) Stats(ctx context.Context, db dialect.DB, limit int64) (dialect.Stats, error) {
	stats, err := s.Store.Stats(ctx, db, limit)
	if err != nil {
		return stats, err
	}
	return stats, s.do(ctx)
}

func TestStaleCountKeepsANewLoss(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := sqlite.Open(t.TempDir() + "/test.db")
	must(err)
	defer db.Close()
	var r *Receiver
	lose := func(ctx context.Context) error {
		_, err := r.recordLoss(ctx, Loss{ID: "1"})
		return err
	}
	o, err := outbox.New(db, afterStats{sqlite.New(), lose}, outbox.Config{})
	must(err)
	_, err = o.Migrate(t.Context())
	must(err)
	r, err = New(o, Config{Name: "billing", Logger: slog.New(slog.DiscardHandler)})
	must(err)
	must(r.maintainOnce(t.Context(), time.Minute))
	if got := r.State().Losses; got != 1 {
		t.Errorf("got %d losses, want 1", got)
	}
}
