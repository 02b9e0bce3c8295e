// Half of the certificates that SQL Server generates have a negative serial number. Go refuses
// them by default, even where the DSN trusts the server.
//go:debug x509negativeserial=1

// Command outbox operates a transactional outbox. It creates the tables, runs relays, shows
// waiting and stuck messages, and lets an operator act on them. `outbox help` lists the
// commands; `outbox COMMAND --help` explains one.
package main

import (
	_ "golang.org/x/crypto/x509roots/fallback" // for systems without root certificates, such as a scratch image

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/operate"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/prove"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/serve"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/conformance"
)

var program = cli.Program{
	Groups: []cli.Group{
		{Title: "Common commands", Commands: []cli.Command{
			operate.Migrate, operate.Enqueue, serve.Relay, serve.Receive, operate.Status, serve.UI,
		}},
		{Title: "Inspect and monitor", Commands: []cli.Command{
			operate.Parked, operate.Find, operate.Show, operate.Health, operate.Positions, operate.Audit,
		}},
		{Title: "Repair", Commands: []cli.Command{
			operate.Requeue, operate.Discard, operate.Replay, operate.Skip,
		}},
		{Title: "Control delivery", Commands: []cli.Command{
			operate.Pause, operate.Resume, operate.Pace, operate.Expire,
		}},
		{Title: "Set up and maintain", Commands: []cli.Command{
			operate.Schema, shopfile.Command, operate.Purge, operate.Erase, operate.Move,
		}},
		{Title: "Try and test", Commands: []cli.Command{
			prove.Demo, prove.Conformance, prove.Bench,
		}},
	},
	DSNForms: database.DSNForms(),
	TrimDSN:  database.TrimDSN,
}

func main() {
	conformance.Child(database.Reopen) // does not return in a child process of the suite
	program.Main()
}
