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
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// Erase is the command outbox erase.
var Erase = cli.Command{
	Name: "erase", Summary: "erase the content of a key's finished and dead messages (GDPR)",
	Keywords: "gdpr forget redact",
	Help: `
Removes the payload, headers and failure reason of a key's published, discarded and
dead messages, for good. They keep their id, key, topic and type, and are never
published again. Messages that are still to be delivered keep their content, and are
counted. So do those that a subscriber has not read. An expired message shows as discarded once it is erased. The audit records
neither the key nor its hash, and replaces the key in --reason with (key).

The command reads the keys of all messages in short steps, so it also finds those with
a wrong key_hash, which find --key misses. It is safe while relays run. docs/operate/erasing.md
says what else may hold the data.

If the command is interrupted, run it again. It refuses an outbox that is moving or has
moved: erase in the new database, and drop the old tables.` + scope.ChangeHelp,
	Examples: `
  outbox erase --key customer-42 --dry-run
  outbox erase --key customer-42 --reason 'request 1187'`,
	FlagGroups: []cli.FlagGroup{{Title: "Erase flags", Names: "key dry-run"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var by actor
		s.ChangeFlags(fs)
		by.flags(fs)
		key := fs.String("key", "", "the exact `key`; '' is the empty key; required")
		dryRun := fs.Bool("dry-run", false, "count the messages without changing them")
		asJSON := fs.Bool("json", false, "print a JSON object with the numbers")
		return func(ctx context.Context, p *cli.Process) error {
			if !cli.Given(fs, "key") {
				return cli.Usagef("give --key once")
			}
			j := scope.Job{Changes: !*dryRun, Long: true, AsJSON: *asJSON, End: eraseAdvice}
			j.Do = func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
				if *dryRun {
					n, err := o.Erasable(ctx, *key)
					if err != nil {
						return scope.Reply{}, err
					}
					tellOthersIf(ctx, p, o, n == outbox.Erasure{})
					return erasure{n, "would be erased"}.reply(o.Place()), nil
				}
				operator, err := by.as(o)
				if err != nil {
					return scope.Reply{}, err
				}
				n, err := operator.Erase(ctx, *key)
				if err != nil {
					return scope.Reply{}, fmt.Errorf("%w (the erasure is incomplete; changed before: at least %s)", err, cli.Messages(n.Erased))
				}
				tellOthersIf(ctx, p, o, n == outbox.Erasure{})
				return erasure{n, "erased"}.reply(o.Place()), nil
			}
			return s.Run(ctx, p, j)
		}
	},
}

// erasure is the result for one outbox.
type erasure struct {
	outbox.Erasure
	done string
}

func (e erasure) reply(place shell.Place) scope.Reply {
	text := cli.Messages(e.Erased) + " " + e.done
	if e.Erasure == (outbox.Erasure{}) {
		text += ": none has exactly this key"
	}
	if e.Earlier > 0 {
		text += fmt.Sprintf(", %d erased earlier", e.Earlier)
	}
	if e.Left > 0 {
		text += fmt.Sprintf(", %d left because still to be delivered", e.Left)
	}
	fields := map[string]any{strings.ReplaceAll(e.done, " ", "_"): e.Erased, "erased_earlier": e.Earlier, "dead": e.Dead, "left": e.Left}
	if e.Unread > 0 {
		fields["unread"], fields["unread_by"] = e.Unread, e.UnreadBy
		remedy := "the first subscriber has yet to come: erase again once it has read them, or wait for the purge"
		if e.UnreadBy != "" {
			remedy = fmt.Sprintf("erase again once subscriber %q and any others have read them; %s", e.UnreadBy, statusreport.IfAbandoned(place, e.UnreadBy))
		}
		text += fmt.Sprintf("\n%d of those are published, but unread: %s", e.Unread, cli.Escaped(remedy))
	}
	return scope.Reply{JSON: fields, Text: text + "\n", Weight: e.Erased + e.Left}
}

// eraseAdvice tells the operator what remains to do. It recommends selecting by id, because the audit
// would record a key.
func eraseAdvice(all []scope.Outcome) (text string, _ error) {
	sum := func(field string) (total int) {
		for _, o := range all {
			fields, _ := o.JSON.(map[string]any)
			n, _ := fields[field].(int)
			total += n
		}
		return total
	}
	if sum("left") > sum("unread") {
		text += "Messages that are left keep their content. Erase again when they are published, or discard them first.\n"
	}
	if sum("dead") > 0 {
		text += "An erased dead message cannot be requeued, and may hold its key back until you discard it.\n"
	}
	if text != "" {
		text += "With the same outbox and key, find lists the ids for discard --id.\n"
	}
	if slices.ContainsFunc(all, func(o scope.Outcome) bool { return o.State == statusreport.Moved }) {
		text += "A moved outbox is not erased: erase where it went, and drop its old tables.\n"
	}
	return text, nil
}
