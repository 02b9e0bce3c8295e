package mysql_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// TestStatements compares every statement with the golden file, using names that need quoting.
func TestStatements(t *testing.T) {
	store := storetest.Bound(t, mysql.New(), dialect.Tables{Schema: `Odd "x"`, Prefix: "order", Lanes: storetest.GoldenLanes})
	storetest.Golden(t, "statements.sql", mysql.Rendered(store))
}

// TestBindRefuses tries names that the server would alter or reject.
func TestBindRefuses(t *testing.T) {
	storetest.CheckBind(t, mysql.New(), 64, map[string]dialect.Tables{
		"NotUTF8": {Schema: "\xff", Prefix: "x", Lanes: 1},
		"Space":   {Prefix: "x ", Lanes: 1},
		"Emoji":   {Prefix: "x😀", Lanes: 1},
	})
}
