package shopfile

import (
	"cmp"
	"context"
	_ "embed"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
)

//go:embed shop.example.yaml
var exampleShopFile string

// Command is the command outbox config.
var Command = cli.Command{
	Name: "config", Summary: "print or check a shop file, for many outboxes (multi-tenant)",
	Keywords: "shop tenants multi-tenant multi-tenancy",
	Args:     " example|check",
	Words:    []string{"example", "check"},
	Help: `
A shop file is a YAML file that names many outboxes: those of several services, or one
for each tenant. Give it as --config of relay, status and other commands. Its settings
are the flags of outbox relay and outbox receive. An entry with "from" has a receiver,
and one with "publish: none" has no relay. "from" may name another entry, as in
"from: orders#topics=orders,refunds", to subscribe to it. A receiver mends its losses
from the entries that it names with their topics, as in "producers: {orders: [orders]}".
See docs/deliver/shop.md.

"example" prints a file to start from.

"check" reads a file and its secrets as a relay does, but connects to nothing. It
lists the entries, or names each mistake with its line and exits with 2.`,
	Examples: `
  outbox config example > shop.yaml
  outbox config check --config shop.yaml`,
	FlagGroups: []cli.FlagGroup{{Title: "Check flags", Names: "config"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		path := fs.String("config", "", "the shop `file` to check; default: OUTBOX_CONFIG")
		return func(_ context.Context, p *cli.Process) error {
			if fs.Arg(0) == "example" {
				_, err := io.WriteString(p.Stdout, exampleShopFile)
				return err
			}
			return checkShopFile(p, cmp.Or(*path, p.Getenv("OUTBOX_CONFIG")))
		}
	},
}

func checkShopFile(p *cli.Process, path string) error {
	if path == "" {
		return cli.Usagef("no file: give --config or set OUTBOX_CONFIG")
	}
	r := &Loader{Flags: &relayflags.Flags{ShopFile: path}, P: p, dry: true}
	defer r.CloseUnused(nil)
	list, err := r.Load()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(p.Stdout, 0, 0, 2, ' ', 0)
	columns := 4
	if slices.ContainsFunc(list, func(e *Served) bool { return e.Source != nil }) {
		columns++
	}
	row := func(cells ...string) { _, _ = fmt.Fprintln(w, strings.Join(cells[:columns], "\t")) } // Flush reports errors
	row("OUTBOX", "ENGINE", "SCHEMA", "PUBLISHER", "FROM")
	for _, e := range list {
		if strings.Contains(e.Schema, "%") {
			p.Tell("%v\n", e.file.at("schema").errorf("%% is taken as part of the schema's name: write * for a pattern"))
		}
		from, _, isEntry := e.file.namedSource()
		switch {
		case e.Source == nil:
			from = "-"
		case !isEntry:
			from = e.Source.System()
		}
		row(e.Name, e.Dialect.Name(), cmp.Or(e.Schema, "-"), cmp.Or(broker.System(e.publish), none), cli.Printable(from))
	}
	return w.Flush()
}
