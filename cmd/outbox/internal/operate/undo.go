package operate

import (
	"context"
	"flag"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// Undo is the command outbox undo.
var Undo = cli.Command{
	Name: "undo", Summary: "take a discard back, where that keeps the order",
	Keywords: "undiscard undelete recover revert",
	Help: `
Returns discarded messages to their places in their keys. A scheduled one gets its due
time back; if that has passed, it goes to the end of its key. An undo works until the
retention ends, once for each discard. A restored message has no deadline, and a dead
letter starts over with all its attempts. Give a filter, or --all.

It leaves out messages that have expired, or would have by now. It also leaves out a
message whose key has gone on: a newer one was published, or that cannot be ruled out.
--reorder sends those too, after the newer ones. Afterwards, outbox find --state
discarded lists what was left out.

That check misses published messages that are not on record. They may have been purged,
or sent just before a relay was killed.

Pause with --wait first, so that no key goes on while the command runs. If it is
interrupted, run it again. --since and --until select by the time of the discard.` + scope.ChangeHelp,
	Examples: `
  outbox undo --topic orders --since 10m --dry-run
  outbox undo --topic orders --since 10m --reason 'discarded by mistake'`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Filter flags", Names: "id key topic type header since until error exact-error enqueued-since all"},
		{Title: "Undo flags", Names: "dry-run limit reorder"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var f doneFlags
		var by actor
		s.ChangeFlags(fs)
		by.flags(fs)
		f.flags(fs, "discarded")
		limit := limitFlag(fs)
		reorder := fs.Bool("reorder", false, "include keys that have gone on, although their messages then arrive out of order")
		dryRun := fs.Bool("dry-run", false, "count the messages without changing them")
		asJSON := fs.Bool("json", false, "print a JSON object with the number")
		return func(ctx context.Context, p *cli.Process) error {
			if err := f.check(*limit); err != nil {
				return err
			}
			if f.IsEmpty() {
				return cli.Usagef("nothing is selected: give --id, --key, --topic, --type, --header, --error, --enqueued-since, --since or --until, or --all")
			}
			return s.Run(ctx, p, scope.Job{Changes: !*dryRun, Long: true, AsJSON: *asJSON, Do: func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
				p.Progress().Show("selecting …")
				selection, err := o.SelectUndo(ctx, f.Filter, outbox.UndoOptions{Limit: *limit, Reorder: *reorder})
				p.Progress().Clear()
				if err != nil {
					return scope.Reply{}, err
				}
				defer selection.Close() //nolint:errcheck // it only removes a temporary file
				whyNone := o.Address(": `outbox find --state discarded` lists the discarded ones") + headerHint(f.Filter)
				return repair{selection: selection, by: by, dryRun: *dryRun, done: "recovered", whyNone: whyNone}.run(ctx, p, o)
			}})
		}
	},
}
