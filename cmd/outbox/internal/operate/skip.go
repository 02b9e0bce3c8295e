package operate

import (
	"context"
	"errors"
	"flag"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// Skip is the command outbox skip.
var Skip = cli.Command{
	Name: "skip", Summary: "let a consumer skip ahead to its group's offset at the broker",
	Keywords: "seek",
	Help: `
A consumer of Kafka, NATS or Redis keeps its position in its database. If its group
is further ahead, it reads the messages in between again. To skip those:
stop the receivers, move the group with the broker's tools, run this command, and
start the receivers. The audit records the old positions. Messages that are already
stored stay; discard drops those.` + scope.ChangeHelp,
	Examples: `
  outbox skip --prefix billing --topic orders --reason 'load test, ticket 412'`,
	FlagGroups: []cli.FlagGroup{{Title: "Skip flags", Names: "topic all dry-run"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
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
				reply, err := positions(ctx, o, *topic)
				if err == nil && reply.Weight == 0 {
					return scope.Reply{}, errors.New("no position matches: `outbox positions` lists them")
				}
				if err != nil || *dryRun {
					return reply, err
				}
				operator, err := by.as(o)
				if err != nil {
					return scope.Reply{}, err
				}
				if _, err := operator.Skip(ctx, *topic); err != nil {
					return scope.Reply{}, err
				}
				p.Tell("start the receivers now; they skip nothing unless the group is ahead\n")
				return positions(ctx, o, *topic)
			}
			return s.Run(ctx, p, j)
		}
	},
}
