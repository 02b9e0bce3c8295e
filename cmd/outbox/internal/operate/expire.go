package operate

import (
	"cmp"
	"context"
	"flag"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// Expire is the command outbox expire.
var Expire = cli.Command{
	Name: "expire", Summary: "give a longest age to a topic, type or destination, or to all",
	Help: `
No try starts once a message is older than --after. It goes to done as expired, and
frees its key. This also applies to the messages that already wait, so count them
first with --dry-run. Until the retention ends, outbox replay --state expired
publishes them after all.

The age counts from the enqueue, and includes any delay or pause. Replays never
expire, nor do messages with both a key and a revision.` + controlHelp + `

Example:
  outbox expire --topic login-codes --after 10m --dry-run
  outbox expire --topic login-codes --after 10m
  outbox expire --topic login-codes --off` + scope.ChangeHelp,
	Setup: func(fs *flag.FlagSet) cli.Action {
		var c controlFlags
		var age time.Duration
		c.flags(fs)
		fs.Func("after", "messages expire at this `age`, which is at least 1s", aboveZero(&age, "--off lifts a longest age, and outbox discard gives up on messages now"))
		off := fs.Bool("off", false, "lift the longest age of exactly this scope")
		dryRun := fs.Bool("dry-run", false, "count the waiting messages that are old enough to expire, and change nothing")
		return func(ctx context.Context, p *cli.Process) error {
			switch {
			case *off == (age > 0):
				return cli.Usagef("give either --after, such as --after 10m, or --off")
			case *dryRun && (*off || c.wait):
				return cli.Usagef("dry-run only counts: give it with --after, and without --wait")
			case *dryRun:
				return countTooOld(ctx, p, &c, age)
			}
			return c.run(ctx, p, func(ctx context.Context, o *database.Opened, by *outbox.Operator) (a adjusted, err error) {
				if *off {
					if a, err = c.lifting(ctx, o, "longest age", func(old outbox.Control) bool { return old.MaxAge > 0 }); err != nil {
						return a, err
					}
				}
				return a, by.Expire(ctx, c.Scope, cmp.Or(age, outbox.NoLimit))
			})
		}
	},
}

// countTooOld prints how many waiting messages would expire. That is an upper bound: held and scheduled ones expire
// only at their turn, and only a relay knows where a message goes.
func countTooOld(ctx context.Context, p *cli.Process, c *controlFlags, age time.Duration) error {
	if err := c.check(); err != nil {
		return err
	}
	return c.outboxes.Run(ctx, p, scope.Job{Long: true, AsJSON: c.asJSON, Do: func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
		n, err := o.Expirable(ctx, c.Scope, age)
		if err != nil {
			return scope.Reply{}, err
		}
		text := "at most " + cli.Messages(n) + " would expire; paused ones do so at the resume\n"
		result := map[string]any{"would_expire": n}
		if c.Destination != "" {
			result["notes"] = tell(p, o, []string{"this counts the messages to all destinations, because only relays know where each goes"})
		}
		return scope.Reply{JSON: result, Text: text, Weight: n}, nil
	}})
}
