// Package commands lists the commands of the program.
package commands

import (
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/operate"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/prove"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/serve"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
)

var groups = []cli.Group{
	{Title: "Common commands", Commands: []cli.Command{
		operate.Migrate, operate.Enqueue, serve.Relay, serve.Receive, operate.Status, serve.UI,
	}},
	{Title: "Inspect and monitor", Commands: []cli.Command{
		operate.Parked, operate.Find, operate.Show, operate.Health, operate.Verify, operate.Positions, operate.Audit,
	}},
	{Title: "Repair", Commands: []cli.Command{
		operate.Requeue, operate.Edit, operate.Discard, operate.Undo, operate.Replay, operate.CatchUp, operate.Skip, operate.Reread,
	}},
	{Title: "Control delivery", Commands: []cli.Command{
		operate.Pause, operate.Resume, operate.Pace, operate.Expire,
	}},
	{Title: "Set up and maintain", Commands: []cli.Command{
		operate.Schema, shopfile.Command, operate.Subscribers, operate.ClosePosition, operate.Purge, operate.Erase, operate.Move,
	}},
	{Title: "Try and test", Commands: []cli.Command{
		prove.Demo, prove.Conformance, prove.Bench,
	}},
}

// Program returns the program, with the engines that package database has by now.
func Program() *cli.Program {
	return &cli.Program{Groups: groups, DSNForms: database.DSNForms(), TrimDSN: database.TrimDSN}
}
