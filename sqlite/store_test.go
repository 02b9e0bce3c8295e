package sqlite_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/sqlitetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

var engine = sqlitetest.Engine(sqlite.Open)

func TestStore(t *testing.T) {
	storetest.Run(t, func(t *testing.T) *storetest.Fixture { return newFixture(t) })
}

func TestStoreUsersColumns(t *testing.T) {
	level.Long(t, "repeats the store suite")
	storetest.RunWithUsersColumns(t, func(t *testing.T) *storetest.Fixture { return newFixture(t) })
}

func TestMutants(t *testing.T) {
	storetest.NeedMutants(t)
	storetest.Mutate(t, &unmigrated(t, storetest.Lanes).Fixture)
}
