package subscription_test

import (
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/subscribetest"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestSuite(t *testing.T) {
	level.Long(t, "waits for polls")
	suite.LongExceptMain(t, suite.Sources)
	dir := t.TempDir()
	sourcetest.Run(t, subscribetest.Target(func(name string) (*outbox.Outbox, error) {
		db, err := sqlite.Open(filepath.Join(dir, name+".db?_busy_timeout=300000"))
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = db.Close() })
		return outbox.New(db, sqlite.New(), outbox.Config{})
	}))
}
