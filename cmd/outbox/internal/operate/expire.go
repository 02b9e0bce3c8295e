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
	Name: "expire", Summary: "set a time to live (TTL) for a topic, type or destination",
	Keywords: "ttl time-to-live expiry expiration deadline max-age",
	Help: `
Sets a TTL, also called a longest age. Once a message is older than --after, relays
stop trying to publish it. It is recorded as expired, and the next message of its key
can go. This also applies to the messages that already wait, so count them first with
--dry-run. Until the retention ends, outbox replay --state expired publishes them
after all.

The age counts from the enqueue, and includes any delay or pause. Replays never
expire, nor do messages with both a key and a revision. A message expires only when a
relay could try it: a paused one at the resume, and a dead letter at its requeue.` + controlHelp + scope.ChangeHelp,
	Examples: `
  outbox expire --topic login-codes --after 10m --dry-run
  outbox expire --topic login-codes --after 10m
  outbox expire --topic login-codes --off`,
	FlagGroups: []cli.FlagGroup{
		{Title: "TTL flags", Names: "after off dry-run"},
		scopeGroup,
		waitGroup,
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var c controlFlags
		var age time.Duration
		c.flags(fs)
		fs.Func("after", "the TTL: messages expire at this `age`, which is at least 1s", aboveZero(&age, "--off lifts a longest age, and outbox discard gives up on messages now"))
		off := fs.Bool("off", false, "remove the TTL of exactly this scope")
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
					a, err = c.lifting(ctx, o, "longest age", func(old outbox.Control) bool { return old.MaxAge > 0 })
					if err != nil {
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
