package postgres_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/postgres"
)

// TestChannel checks that channel names are distinct and fit an identifier.
func TestChannel(t *testing.T) {
	long := strings.Repeat("x", 40)
	seen := map[string]bool{}
	for _, tables := range []dialect.Tables{
		{Prefix: "outbox"}, {Schema: "a", Prefix: "outbox"}, {Schema: long, Prefix: long}, {Schema: long, Prefix: long[1:]}, {Schema: "ü\"'", Prefix: "$1"},
	} {
		name := postgres.Channel(tables)
		if len(name) > 63 || seen[name] {
			t.Errorf("got the channel %q for %+v, want a unique name of at most 63 bytes", name, tables)
		}
		seen[name] = true
	}
}
