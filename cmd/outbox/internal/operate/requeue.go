package operate

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// Requeue is the command outbox requeue.
var Requeue = cli.Command{
	Name: "requeue", Summary: "try parked messages again now",
	Help: `
Makes dead messages due now and resets their attempts. With --state or --id it also
applies to scheduled messages and to retries, which keep their attempts. Held
messages follow automatically, and shelved ones wait for their pause or pace. Messages
keep their order, ahead of newer ones of their key. Erased messages are skipped. It is
safe while relays run. Give a filter, or --all.` + editHelp + `

Example:
  outbox requeue --topic orders --dry-run
  outbox requeue --topic orders
  outbox requeue --config shop.yaml --outbox billing --all` + scope.ChangeHelp,
	Setup: changeSetup("requeued", parkedStates, (*outbox.Operator).Requeue, (*outbox.Outbox).Requeueable),
}

// Discard is the command outbox discard.
var Discard = cli.Command{
	Name: "discard", Summary: "give up on ready or parked messages",
	Help: `
Moves ready or parked messages to done without publishing them, which releases the
messages they held back. You can replay them until the retention ends. Without
--state or --id it selects only dead messages. It is safe while relays run, but a
message that a relay has already read may still be published. Give a filter, or
--all. Consumers that track revisions will wait for the discarded one; see
docs/runbook.md. If discarding a ready message is denied, apply the grants again.

A released message shows as a retry, without a reason, until a relay tries it. A
second discard of retries would take it too, so check outbox parked first.

To get rid of a topic's bad messages, pause it with --wait, and discard with --state
any. That takes them whether they are ready, shelved or held, or in another state.

Example:
  outbox discard --id 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11
  outbox discard --state ready --topic orders --dry-run
  outbox discard --state any --topic orders --older-than 1h` + scope.ChangeHelp,
	Setup: changeSetup("discarded", slices.Concat([]string{outbox.Ready}, parkedStates, []string{anyState}), (*outbox.Operator).Discard, (*outbox.Outbox).Discardable),
}

// changeSetup returns the setup for a command that changes messages in the given states. A dry run
// calls count instead of change.
func changeSetup(
	done string,
	states []string,
	change func(*outbox.Operator, context.Context, outbox.Filter, int) (int, error),
	count func(*outbox.Outbox, context.Context, outbox.Filter, int) (int, error),
) func(*flag.FlagSet) cli.Action {
	return func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var f filterFlags
		var by actor
		var edit editFlags
		s.ChangeFlags(fs)
		f.flags(fs)
		by.flags(fs)
		f.olderThan(fs)
		if done == "requeued" {
			f.explained = outbox.Shelved
			edit.flags(fs)
		}
		useful := slices.DeleteFunc(slices.Clone(states), func(s string) bool { return s == f.explained })
		f.states(fs, "messages in this `state`: "+oneOf(useful)+"; may be repeated; default: dead, and any with --id", useful...)
		limit := limitFlag(fs)
		dryRun := fs.Bool("dry-run", false, "count the messages without changing them")
		asJSON := fs.Bool("json", false, "print a JSON object with the number")
		return func(ctx context.Context, p *cli.Process) error {
			if edit.given {
				return edit.run(ctx, p, editRequest{scope: &s, filter: f.Filter, limit: *limit, by: by, dryRun: *dryRun, asJSON: *asJSON})
			}
			if *limit < 0 {
				return cli.Usagef("limit is %d: give a number above 0, or 0 for all", *limit)
			}
			if f.IsEmpty() {
				return cli.Usagef("nothing is selected: give --id, --key, --topic, --type, --state or --older-than, or --all")
			}
			return s.Run(ctx, p, scope.Job{Changes: !*dryRun, Long: true, AsJSON: *asJSON, Do: func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
				if done == "requeued" {
					tellRetries(ctx, p, o, f.Filter)
					tellShelved(ctx, p, o, f.Filter)
				}
				if *dryRun {
					n, split, err := countByState(f.Filter, *limit, func(f outbox.Filter) (int, error) { return count(o.Outbox, ctx, f, *limit) })
					if err != nil {
						return scope.Reply{}, err
					}
					return changed("would be "+done, n, nil, o.Address(whyNone(n, f.Filter, done))+split)
				}
				operator, err := by.as(o)
				if err != nil {
					return scope.Reply{}, err
				}
				n, err := change(operator, ctx, f.Filter, *limit)
				return changed(done, n, err, o.Address(whyNone(n, f.Filter, done)))
			}})
		}
	}
}

// countByState counts the messages of f. If f names several states and there is no limit, split gives the count of each.
func countByState(f outbox.Filter, limit int, count func(outbox.Filter) (int, error)) (total int, split string, err error) {
	if total, err = count(f); err != nil || total == 0 || len(f.States) < 2 || limit > 0 {
		return total, "", err
	}
	var parts []string
	for _, state := range slices.Compact(slices.Sorted(slices.Values(f.States))) {
		f.States = []string{state}
		n, err := count(f)
		if err != nil {
			return 0, "", err
		}
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", state))
		}
	}
	if parts != nil {
		split = ": " + strings.Join(parts, ", ")
	}
	return total, split, nil
}

// mostRetries bounds the count of tellRetries, since an outage may leave millions.
const mostRetries = 1000

// tellRetries tells how many retries match f but are left, because f names no state. It ignores errors.
func tellRetries(ctx context.Context, p *cli.Process, o *database.Opened, f outbox.Filter) {
	if len(f.States) > 0 || len(f.IDs) > 0 {
		return
	}
	f.States = []string{outbox.Retry}
	switch n, _ := o.Requeueable(ctx, f, mostRetries+1); {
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
func whyNone(n int, f outbox.Filter, done string) string {
	switch {
	case n > 0:
		return ""
	case len(f.IDs) > 0 && done == "discarded":
		return ": `outbox find --id ID` shows a message's state"
	case len(f.IDs) > 0:
		return ": due messages are published automatically; `outbox find --id ID` shows a message's state"
	case len(f.States) == 0 && done == "requeued":
		return ": without --state only dead ones are selected, and never erased ones"
	case len(f.States) == 0:
		return ": without --state only dead ones are selected; --state any selects all"
	case !slices.ContainsFunc(f.States, func(s string) bool { return s != outbox.Held }):
		return ": a held one follows when its key is unblocked; `outbox parked --state dead --state retry --state shelved` lists the blockers"
	}
	return ""
}

// changed reports how many messages were changed, even after an error. Text output ends with the argument why.
func changed(done string, n int, err error, why string) (scope.Reply, error) {
	if err != nil {
		return scope.Reply{}, fmt.Errorf("%w (%s %s before)", err, cli.Messages(n), done)
	}
	text := cli.Messages(n) + " " + done
	return scope.Reply{JSON: map[string]any{strings.ReplaceAll(done, " ", "_"): n}, Text: text + why + "\n", Cells: []string{text + why}, Weight: n}, nil
}
