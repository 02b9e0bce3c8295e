package integration_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	engines "github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// With snapshots, the stand-in ignores READPAST. So Log/AwaitsLateSettles finds that hint only on a server.
func TestLogSkipsNoLockedRow(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	m := storetest.Message("a", storetest.Key(0))
	f.Insert(m)
	box, err := outbox.New(f.DB, engine.Dialect, outbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: f.Tables.Lanes})
	f.OK(err)
	log, err := donelog.Open(t.Context(), engines.Of(box), f.DB)
	f.OK(err)

	executed := f.watch()
	before := len(executed())
	f.OK(log.Waiting(t.Context(), func([]donelog.Entry) error { return nil }))
	rows, err := log.Messages(t.Context(), [][16]byte{m.ID})
	f.OK(err)
	f.Is("messages", len(rows), 1)
	statements := executed()[before:]
	f.Is("statements were seen", len(statements) > 0, true)
	for _, text := range statements {
		if strings.Contains(text, "READPAST") {
			t.Errorf("a reader of the log skips locked rows: %s", text)
		}
	}
}
