package main

import (
	"cmp"
	"context"
	_ "embed"
	"flag"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

//go:embed shop.example.yaml
var exampleShopFile string

var configCommand = command{
	name: "config", summary: "print an example of a shop file, or check one",
	args: "example|check", words: []string{"example", "check"},
	help: `
A shop file names many outboxes, for the flag --config of relay, status and other
commands. See docs/shop.md.

example prints a file to start from.

check reads a file and its secrets as a relay does, but connects to nothing. It
lists the entries, or names each mistake with its line and exits with 2.

Example:
  outbox config example > shop.yaml
  outbox config check --config shop.yaml`,
	setup: func(fs *flag.FlagSet) action {
		path := fs.String("config", "", "the shop `file` to check; default: OUTBOX_CONFIG")
		return func(_ context.Context, p *process) error {
			if fs.Arg(0) == "example" {
				_, err := io.WriteString(p.stdout, exampleShopFile)
				return err
			}
			return checkShopFile(p, cmp.Or(*path, p.getenv("OUTBOX_CONFIG")))
		}
	},
}

func checkShopFile(p *process, path string) error {
	if path == "" {
		return usagef("no file: give --config or set OUTBOX_CONFIG")
	}
	r := &loader{flags: &relayRun{config: path}, p: p, dry: true}
	defer r.closeUnused(nil)
	list, err := r.load()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(p.stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "OUTBOX\tENGINE\tSCHEMA\tPUBLISHER") // Flush reports errors
	for _, e := range list {
		if strings.Contains(e.Schema, "%") {
			p.tell("%v\n", e.file.at("schema").errorf("%% is taken as part of the schema's name: write * for a pattern"))
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", e.Name, e.Dialect.Name(), cmp.Or(e.Schema, "-"), system(e.client.url))
	}
	return w.Flush()
}
