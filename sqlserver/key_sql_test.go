package sqlserver_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestKeyStatements(t *testing.T) {
	f := unmigrated(t, standIn(t))
	f.Migrate()
	storetest.Golden(t, "key.sql", f.KeyStatements())
}
