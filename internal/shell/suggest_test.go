package shell

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

func TestAddress(t *testing.T) {
	tables, shop := Selector(dialect.Tables{Schema: "it's $1", Prefix: "billing"}), " --config shop.yaml --outbox a/b"
	for _, c := range []struct{ text, flags, want string }{
		{"see `outbox parked --state dead`", Selector(dialect.Tables{Prefix: "outbox"}), "see `outbox parked --state dead`"},
		{"`outbox migrate` or `outbox status`", tables, "`outbox migrate --schema 'it'\\''s $1' --prefix billing` or `outbox status --schema 'it'\\''s $1' --prefix billing`"},
		{Address("`outbox migrate`", tables), tables, "`outbox migrate" + tables + "`"},
		{Address("`outbox migrate`", tables), shop, "`outbox migrate" + shop + "`"},
		{"`outbox schema --grants --prefix billing`", shop, "`outbox schema --grants --prefix billing`"},
		{"`outbox migrate --dsn DSN --schema NAME`", tables, "`outbox migrate --dsn DSN --schema NAME`"},
		{"`outbox help`, and the outbox status", tables, "`outbox help`, and the outbox status"},
	} {
		if got := Address(c.text, c.flags); got != c.want {
			t.Errorf("Address(%q, %q)\n got %s\nwant %s", c.text, c.flags, got, c.want)
		}
	}
}
