package sqlite_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

var engine = &storetest.Engine{
	Dialect:    sqlite.New(),
	Quote:      sqlite.Quote,
	Open:       sqlite.Open,
	Words:      []string{"{now}", "CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000", "{past}", "978307200000000"},
	AddSeconds: "%s + %d * 1000000",
	Tick:       time.Millisecond,
	TwinReason: "when it became due, a message of the same id was already ready",
}

func TestStore(t *testing.T) {
	storetest.Run(t, func(t *testing.T) *storetest.Fixture { return newFixture(t) })
}

func TestMutants(t *testing.T) {
	storetest.NeedMutants(t)
	storetest.Mutate(t, &unmigrated(t, storetest.Lanes).Fixture)
}
