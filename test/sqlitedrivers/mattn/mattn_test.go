package mattn_test

import (
	"testing"

	_ "github.com/mattn/go-sqlite3"

	"github.com/outbox-suite/outbox/test/sqlitedrivers"
)

const driver sqlitedrivers.Driver = "mattn/go-sqlite3"

func TestMain(m *testing.M) { driver.Main(m) }

func TestDriver(t *testing.T) { driver.Run(t) }
