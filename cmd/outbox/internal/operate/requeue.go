package operate

import (
	"context"
	"flag"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// Requeue is the command outbox requeue.
var Requeue = cli.Command{
	Name: "requeue", Summary: "retry dead letters or other parked messages now",
	Keywords: "dead dead-letter dead-letter-queue dlq retry retries redrive",
	Help: `
Retries dead messages (dead letters) now, and resets their attempts. With --state or
--id it also applies to scheduled messages and to retries, which keep their attempts.
Held messages follow automatically, and shelved ones wait for their pause or rate
limit. Messages keep their order, ahead of newer ones of their key. It leaves out
erased messages, and those that a consumer has refused or found oversized.

A receiver decodes a consumer's undecodable message again. If its key has gone on, it
becomes a dead letter again, and only --reorder lets it follow the newer ones.

It is safe while relays run. Give a filter, or --all.` + editHelp + scope.ChangeHelp,
	Examples: `
  outbox requeue --topic orders --dry-run
  outbox requeue --topic orders --error 'timeout' --enqueued-since 2h
  outbox requeue --config shop.yaml --outbox billing --all`,
	FlagGroups: []cli.FlagGroup{
		filterGroup,
		{Title: "Requeue flags", Names: "dry-run limit reorder payload-file max-payload"},
	},
	Setup: changeSetup("requeued", parkedStates, (*outbox.Outbox).SelectRequeueWith),
}

// Discard is the command outbox discard.
var Discard = cli.Command{
	Name: "discard", Summary: "drop dead letters, or cancel messages that still wait",
	Keywords: "cancel drop delete remove",
	Help: `
Gives up on waiting messages without publishing them. That releases the newer messages
of their keys, which the dry run counts. To fix a payload, use outbox edit. Without
--state or --id it selects only dead messages. It is safe while relays run, but a
message that a relay has already read may still be published. Give a filter, or --all.
Consumers that track revisions will wait for the discarded one; see docs/operate/repairs.md.
A consumer does not wait for a revision that has failed there and is discarded there.

It selects the messages first, and then discards only those. A held message that this
releases becomes a retry, or is shelved. A second run selects anew, and may take it.
--limit takes ready messages first, and then follows the order of outbox parked.
With one part of an oversized message, it takes all the others.

To get rid of a topic's bad messages, pause it with --wait, and discard with --state
unscheduled. That means every state but scheduled, so it spares reminders until they
are due; add --type to spare those too. --state any also takes scheduled messages.
The notice of a loss stays unless you name it with --id or --type outbox.lost. outbox
undo takes a discard back until the retention ends, unless the key has gone on.` + scope.ChangeHelp,
	Examples: `
  outbox discard --id 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11
  outbox discard --topic orders --error 'unknown customer' --dry-run
  outbox discard --state unscheduled --type order.placed --enqueued-since 2h
  outbox discard --state unscheduled --header tenant=acme --dry-run`,
	FlagGroups: []cli.FlagGroup{
		filterGroup,
		{Title: "Discard flags", Names: "dry-run limit"},
	},
	Setup: changeSetup("discarded", waitingStates, func(o *outbox.Outbox, ctx context.Context, f outbox.Filter, opts outbox.RequeueOptions) (*outbox.Selection, error) {
		return o.SelectDiscard(ctx, f, opts.Limit)
	}),
}

// changeSetup returns the setup for a command that changes messages in the given states.
func changeSetup(
	done string,
	states []string,
	choose func(*outbox.Outbox, context.Context, outbox.Filter, outbox.RequeueOptions) (*outbox.Selection, error),
) func(*flag.FlagSet) cli.Action {
	return func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var f filterFlags
		var by actor
		var edit editFlags
		var reorder bool
		s.ChangeFlags(fs)
		f.flags(fs)
		by.flags(fs)
		f.olderThan(fs)
		if done == "requeued" {
			f.explained = outbox.Shelved
			edit.flags(fs)
			fs.BoolVar(&reorder, "reorder", false, "let undecodable messages follow newer ones of their keys, although they may then overwrite newer data")
		}
		useful := slices.DeleteFunc(slices.Clone(states), func(s string) bool { return s == f.explained })
		f.states(fs, "messages in this `state`: "+oneOf(useful)+"; may be repeated; default: dead, and any with --id", useful...)
		limit := limitFlag(fs)
		dryRun := fs.Bool("dry-run", false, "count the messages without changing them")
		asJSON := fs.Bool("json", false, "print a JSON object with the number")
		return func(ctx context.Context, p *cli.Process) error {
			if edit.given && reorder {
				return cli.Usagef("reorder is not for --payload-file: edit the message first, and requeue it with --reorder if it is dead again")
			}
			if edit.given {
				return edit.run(ctx, p, editRequest{scope: &s, filter: f.Filter, limit: *limit, by: by, dryRun: *dryRun, asJSON: *asJSON})
			}
			if edit.maxPayload != 0 {
				return cli.Usagef("max-payload is for --payload-file: name the file, or leave the flag out")
			}
			if *limit < 0 {
				return cli.Usagef("limit is %d: give a number above 0, or 0 for all", *limit)
			}
			if f.IsEmpty() {
				return cli.Usagef("nothing is selected: give --id, --key, --topic, --type, --header, --state, --error, --enqueued-since or --older-than, or --all")
			}
			return s.Run(ctx, p, scope.Job{Changes: !*dryRun, Long: true, AsJSON: *asJSON, Do: func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
				if done == "requeued" {
					tellRetries(ctx, p, o, f.Filter)
					tellShelved(ctx, p, o, f.Filter)
				}
				selection, err := choose(o.Outbox, ctx, f.Filter, outbox.RequeueOptions{Limit: *limit, Reorder: reorder})
				if err != nil {
					return scope.Reply{}, err
				}
				defer selection.Close() //nolint:errcheck // it only removes a temporary file
				r := repair{selection: selection, by: by, dryRun: *dryRun, done: done, split: len(f.States) > 1, whyNone: o.Address(whyNone(f.Filter, done)) + headerHint(f.Filter)}
				if done == "requeued" && len(selection.Notes()) > 0 {
					r.whyNone = "" // the notes say why
				}
				if done == "discarded" && r.split {
					r.notes = scheduledNotes(selection)
				}
				return r.run(ctx, p, o)
			}})
		}
	}
}

// scheduledNotes warns of the scheduled messages in a discard, which are often healthy reminders.
func scheduledNotes(s *outbox.Selection) []string {
	n := s.States()[outbox.Scheduled]
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprintf("this takes %s scheduled for later: --state unscheduled spares those", cli.Messages(n))}
}

// mostRetries bounds the count of tellRetries, since an outage may leave millions.
const mostRetries = 1000

// tellRetries tells how many retries match f but are left, because f names no state. It ignores errors.
func tellRetries(ctx context.Context, p *cli.Process, o *database.Opened, f outbox.Filter) {
	if len(f.States) > 0 || len(f.IDs) > 0 {
		return
	}
	f.States = []string{outbox.Retry}
	n, _ := o.Requeueable(ctx, f, mostRetries+1)
	switch {
	case n > mostRetries:
		p.Tell("this leaves more than %s in state retry: add --state retry\n", cli.Messages(mostRetries))
	case n > 0:
		p.Tell("this leaves %s in state retry: add --state retry\n", cli.Messages(n))
	}
}

// tellShelved prints a hint if f names a shelved message by its id. It ignores errors.
func tellShelved(ctx context.Context, p *cli.Process, o *database.Opened, f outbox.Filter) {
	if len(f.States) > 0 || len(f.IDs) == 0 {
		return
	}
	f.States = []string{outbox.Shelved}
	if list, _ := o.Parked(ctx, f, 0, 1); len(list) > 0 {
		p.Tell("%s", o.Address("shelved messages stay paused or paced: `outbox status` shows the controls\n"))
	}
}

// whyNone explains why nothing matched, if the filter is narrower than it looks.
func whyNone(f outbox.Filter, done string) string {
	switch {
	case len(f.IDs) > 0 && done == "discarded":
		return ": " + findCommand(f) + " shows a message's state"
	case len(f.IDs) > 0:
		return ": due messages are published automatically; " + findCommand(f) + " shows a message's state"
	case len(f.States) == 0 && done == "requeued":
		return ": without --state only dead ones are selected, and never erased ones"
	case len(f.States) == 0:
		return ": without --state only dead ones are selected; see also --state unscheduled and --state any"
	case !slices.ContainsFunc(f.States, func(s string) bool { return s != outbox.Held }):
		return ": a held one follows when its key is unblocked; `outbox parked --state dead --state retry --state shelved` lists the blockers"
	}
	return ""
}

// findCommand suggests the command that looks up the first id of f.
func findCommand(f outbox.Filter) string { return shell.Suggest("find", "--id "+f.IDs[0].String()) }
