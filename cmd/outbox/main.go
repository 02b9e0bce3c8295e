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
	Commands: []cli.Command{
		operate.Schema, operate.Migrate, operate.Move,
		operate.Enqueue, serve.Relay, serve.Receive, shopfile.Command,
		operate.Status, operate.Health, operate.Parked, operate.Find, operate.Show, operate.Positions,
		operate.Pause, operate.Resume, operate.Pace, operate.Expire,
		operate.Requeue, operate.Discard, operate.Replay, operate.Skip, operate.Purge, operate.Erase, operate.Audit, serve.UI,
		prove.Conformance, prove.Bench, prove.Demo,
	},
	DSNForms: database.DSNForms(),
	TrimDSN:  database.TrimDSN,
}

func main() {
	conformance.Child(database.Reopen) // does not return in a child process of the suite
	program.Main()
}
