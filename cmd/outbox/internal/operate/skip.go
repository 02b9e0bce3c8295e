package operate

import (
	"context"
	"errors"
	"flag"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// Skip is the command outbox skip.
var Skip = cli.Command{
	Name: "skip", Summary: "let a consumer skip ahead to its group's offset at the broker",
	Keywords: "seek",
	Help: `
A consumer of Kafka, NATS or Redis keeps its position in its database. To skip
messages: stop the receivers, move the group with the broker's tools, run this
command, and start the receivers. The audit records the old positions. Messages that
are already stored stay; discard drops those.

If receivers wait because another program or tool has moved the group, they may keep
running. The command then changes only the positions that wait. See also reread.` + scope.ChangeHelp,
	Examples: `
  outbox skip --prefix billing --topic orders --reason 'load test, ticket 412'`,
	FlagGroups: []cli.FlagGroup{{Title: "Skip flags", Names: "topic all dry-run"}},
	Setup:      decision((*outbox.Operator).Skip, "the receivers go on as RESUMES AT says; start them if they are stopped"),
}

// Reread is the command outbox reread.
var Reread = cli.Command{
	Name: "reread", Summary: "let a consumer read the messages that another program has passed",
	Help: `
If another program or tool has moved a consumer's group ahead, the receivers wait.
This command lets them go on at their own position, so they handle the messages in
between. If the other program has handled those too, their effects happen twice: use
skip instead. The receivers may keep running.` + scope.ChangeHelp,
	Examples: `
  outbox reread --prefix billing --topic orders --reason 'reset by mistake'`,
	FlagGroups: []cli.FlagGroup{{Title: "Reread flags", Names: "topic all dry-run"}},
	Setup:      decision((*outbox.Operator).Reread, "the receivers go on at these offsets; start them if they are stopped"),
}

// decision returns the setup of a command that decides where a consumer goes on. It prints done on success.
func decision(decide func(*outbox.Operator, context.Context, string) (int, error), done string) func(*flag.FlagSet) cli.Action {
	return func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var by actor
		s.ChangeFlags(fs)
		by.flags(fs)
		topic := fs.String("topic", "", "the `name` of the topic or stream at the broker")
		all := fs.Bool("all", false, "all of the consumer's topics and streams")
		dryRun := fs.Bool("dry-run", false, "list the positions without changing them")
		asJSON := fs.Bool("json", false, "print a JSON object with the positions")
		return func(ctx context.Context, p *cli.Process) error {
			onlyTopic := *topic != "" && !*all
			onlyAll := !cli.Given(fs, "topic") && *all
			if !onlyTopic && !onlyAll {
				return cli.Usagef("give one --topic, or --all")
			}
			j := scope.Job{Changes: !*dryRun, AsJSON: *asJSON}
			j.Do = func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
				reply, err := positions(ctx, p, o, *topic)
				if err == nil && reply.Weight == 0 {
					return scope.Reply{}, errors.New(o.Address("no position matches: `outbox positions` lists them"))
				}
				if err != nil || *dryRun {
					return reply, err
				}
				operator, err := by.as(o)
				if err != nil {
					return scope.Reply{}, err
				}
				n, err := decide(operator, ctx, *topic)
				if err != nil {
					return scope.Reply{}, err
				}
				tellOthersIf(ctx, p, o, n == 0)
				if n == 0 {
					return scope.Reply{}, errors.New("no position waits for a decision: to get older messages, run outbox catch-up")
				}
				p.Tell("%s\n", done)
				return positions(ctx, p, o, *topic)
			}
			return s.Run(ctx, p, j)
		}
	}
}
