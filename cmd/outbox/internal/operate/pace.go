package operate

import (
	"cmp"
	"context"
	"flag"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// Pace is the command outbox pace.
var Pace = cli.Command{
	Name: "pace", Summary: "set a rate limit (throttle) for a topic, type or destination",
	Keywords: "rate limit rate-limit rate-limiter rate-limiting throttle throttling",
	Help: `
Sets a rate limit, also called a pace. It counts the attempts to publish, retries
included, over all relays together, and lasts until you give another rate or --off.
Messages that must wait are set aside (shelved), and hold back the newer messages of
their keys. With --config, each outbox gets the whole rate.

Idle time earns no credit, but a single second can exceed the rate. In any T seconds,
at most rate * T + (relays + 1) * max(1, rate / 5) attempts start. At a rate of 50 with
one relay, that allows 70 in a second and 3,020 in a minute.

Monitoring treats a rate-limited backlog as healthy, but reports its failing messages
as late. It can miss those if healthy messages use up the rate, or if the rate allows
less than one attempt per --retry-max.` + controlHelp + scope.ChangeHelp,
	Examples: `
  outbox pace --topic partner --rate 50
  outbox pace --destination api.example.com --rate 1000/h
  outbox pace --topic partner --off`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Rate limit flags", Names: "rate off"},
		scopeGroup,
		waitGroup,
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var c controlFlags
		var rate float64
		c.flags(fs)
		rateFlag(fs, &rate)
		off := fs.Bool("off", false, "remove the rate limit of exactly this scope")
		return func(ctx context.Context, p *cli.Process) error {
			if *off == (rate > 0) {
				return cli.Usagef("give either --rate, such as --rate 50, or --off")
			}
			return c.run(ctx, p, func(ctx context.Context, o *database.Opened, by *outbox.Operator) (a adjusted, err error) {
				if *off {
					a, err = c.lifting(ctx, o, "pace", func(old outbox.Control) bool { return old.Rate > 0 })
					if err != nil {
						return a, err
					}
				}
				return a, by.Pace(ctx, c.Scope, cmp.Or(rate, outbox.NoLimit))
			})
		}
	},
}

// rateFlag defines --rate, which sets perSecond to a number above 0.
func rateFlag(fs *flag.FlagSet, perSecond *float64) {
	fs.Func("rate", "the rate limit: at most this `number` of messages per second, or per unit: 50, 0.5, 50/s, 100/m or 1000/h", func(s string) (err error) {
		*perSecond, err = statusreport.ParseRate(s)
		return err
	})
}
