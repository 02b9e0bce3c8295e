package shell

import (
	"strings"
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
		{"`outbox migrate --dsn sqlite:/a.db`", tables, "`outbox migrate --dsn sqlite:/a.db`"},
		{`topic "a\" ` + "`outbox status`" + `": ` + "`outbox status`", shop, `topic "a\" ` + "`outbox status`" + `": ` + "`outbox status" + shop + "`"},
		{Suggest("pause", "--topic "+Quote("--dsn")+" --type "+Quote("a` --prefix b")), shop, "`outbox pause --topic '--dsn' --type 'a'$'\\x60'' --prefix b'" + shop + "`"},
		{"the broker says `outbox discard --all`", shop, "the broker says `outbox discard --all`"},
		{"run `outbox migrate`.", AnyDSN, "run outbox migrate --dsn DSN (fill in DSN)."},
		{"`outbox help`, and the outbox status", tables, "`outbox help`, and the outbox status"},
	} {
		if got := Address(c.text, c.flags); got != c.want {
			t.Errorf("Address(%q, %q)\n got %s\nwant %s", c.text, c.flags, got, c.want)
		}
	}
}

func TestPlaceAddress(t *testing.T) {
	tables := dialect.Tables{Prefix: "billing"}
	const shop, dsn = " --config shop.yaml --outbox a", " --dsn sqlite:a.db --prefix billing"
	for _, c := range []struct{ flags, command, want string }{
		{shop, "outbox status --prefix billing", "outbox status" + shop},
		{shop, "outbox schema --grants", "outbox schema --grants --prefix billing --engine mysql"},
		{dsn, "outbox status --prefix billing", "outbox status" + dsn},
		{Selector(tables), "outbox schema --grants", "outbox schema --grants --prefix billing"},
	} {
		place := Place{Engine: "mysql", Tables: tables, Flags: c.flags}
		once := place.Address("`" + c.command + "`")
		if twice := place.Address(once); once != "`"+c.want+"`" || twice != once {
			t.Errorf("%q with %q gives %s and then %s, want %s", c.command, c.flags, once, twice, c.want)
		}
	}
}

func TestRewordSparesValuesAndCommands(t *testing.T) {
	const rest = ` "relay": ` + "`outbox pause --topic relay`"
	if got := Reword("relay"+rest, strings.NewReplacer("relay", "instance")); got != "instance"+rest {
		t.Errorf("got %s", got)
	}
}
