package operate

import (
	"context"
	"flag"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// Pause is the command outbox pause.
var Pause = cli.Command{
	Name: "pause", Summary: "stop delivering a topic, type or destination, or everything",
	Keywords: "stop suspend",
	Help: `
Stops delivery until you resume it, or for the time of --for. The pause is stored, so
it outlasts restarts. Paused messages use up no attempts. They are set aside
(shelved), and hold back the newer messages of their keys, in any topic. With --all
they stay ready. Pausing again replaces the duration and the reason. After an hour,
status warns of a pause that has no end.

A delayed message that comes due waits like the rest. A consumer stops receiving at its
backlog limit only under --all, since shelved messages do not count toward it. relay
--until-empty does not wait for a pause.` + controlHelp + scope.ChangeHelp,
	Examples: `
  outbox pause --topic payments --reason 'wrong amounts' --wait
  outbox pause --all --for 2h`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Pause flags", Names: "for"},
		scopeGroup,
		waitGroup,
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var c controlFlags
		var d time.Duration
		c.flags(fs)
		fs.Func("for", "resume automatically after this `duration`", aboveZero(&d, "leave the flag out to pause until you resume"))
		return func(ctx context.Context, p *cli.Process) error {
			return c.run(ctx, p, func(ctx context.Context, _ *database.Opened, by *outbox.Operator) (adjusted, error) {
				return adjusted{}, by.Pause(ctx, c.Scope, d)
			})
		}
	},
}

// Resume is the command outbox resume.
var Resume = cli.Command{
	Name: "resume", Summary: "end a pause, at full speed or with a rate limit",
	Keywords: "unpause continue",
	Help: `
Ends the pause of exactly this scope, and lists the pauses that remain. So --all ends
only a pause of the whole outbox: a topic that was paused by name stays paused.

--rate first sets a rate limit, so that the backlog does not flood its receiver. The
limit stays until you remove it with outbox pace --off.` + controlHelp + scope.ChangeHelp,
	Examples: `
  outbox resume --topic payments --rate 50`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Rate limit flags", Names: "rate"},
		scopeGroup,
		waitGroup,
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var c controlFlags
		var rate float64
		c.flags(fs)
		rateFlag(fs, &rate)
		return func(ctx context.Context, p *cli.Process) error {
			return c.run(ctx, p, func(ctx context.Context, _ *database.Opened, by *outbox.Operator) (a adjusted, err error) {
				if rate > 0 {
					if err := by.Pace(ctx, c.Scope, rate); err != nil {
						return a, err
					}
				}
				resumed, err := by.Resume(ctx, c.Scope)
				a = adjusted{note: "was not paused", resumed: &resumed}
				if resumed {
					a.note, a.lifted = "resumed", true
				}
				return a, err
			})
		}
	},
}
