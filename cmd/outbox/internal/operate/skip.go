package operate

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// Skip is the command outbox skip.
var Skip = cli.Command{
	Name: "skip", Summary: "let a consumer skip ahead to where its group is at the broker",
	Help: `
A consumer of Kafka, NATS or Redis keeps its position in its database. If its group
is further ahead, it reads the messages in between again. To skip those for good:
stop the receivers, move the group with the broker's tools, run this command, and
start the receivers. The audit records the old positions. --dry-run only lists the
positions, and works while receivers run.

Example:
  outbox skip --prefix billing --all --dry-run
  outbox skip --prefix billing --topic orders --reason 'load test, ticket 412'` + scope.ChangeHelp,
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var topic keyFlag
		var by actor
		s.ChangeFlags(fs)
		by.flags(fs)
		fs.Var(&topic, "topic", "the `name` of the topic or stream at the broker")
		all := fs.Bool("all", false, "all of the consumer's topics and streams")
		dryRun := fs.Bool("dry-run", false, "list the positions without changing them")
		asJSON := fs.Bool("json", false, "print a JSON object with the positions")
		return func(ctx context.Context, p *cli.Process) error {
			onlyTopic := topic.given == 1 && topic.text != "" && !*all
			onlyAll := topic.given == 0 && *all
			if !onlyTopic && !onlyAll {
				return cli.Usagef("give one --topic, or --all")
			}
			j := scope.Job{Changes: !*dryRun, AsJSON: *asJSON}
			j.Do = func(ctx context.Context, _ *cli.Process, o *database.Opened) (scope.Reply, error) {
				if !*dryRun {
					if err := skip(ctx, o, &by, topic.text); err != nil {
						return scope.Reply{}, err
					}
				}
				list, err := o.Positions(ctx, topic.text)
				if err != nil {
					return scope.Reply{}, err
				}
				return positionsReply(list)
			}
			return s.Run(ctx, p, j)
		}
	},
}

const noPosition = "no position matches: only consumers of Kafka, NATS and Redis have any, and --all --dry-run lists them"

func skip(ctx context.Context, o *database.Opened, by *actor, topic string) error {
	operator, err := by.as(o)
	if err != nil {
		return err
	}
	n, err := operator.Skip(ctx, topic)
	if err == nil && n == 0 {
		return errors.New(noPosition)
	}
	return err
}

func positionsReply(list []outbox.Position) (scope.Reply, error) {
	reply := scope.Reply{JSON: map[string]any{"positions": list}, Text: noPosition + "\n", Weight: len(list)}
	if len(list) == 0 {
		return reply, nil
	}
	rows := [][]string{{"BROKER", "GROUP", "TOPIC", "PARTITION", "OFFSET", "MOVED", "GOES ON"}}
	for _, p := range list {
		next := "here"
		if p.Skipping {
			next = "where the group is"
		}
		rows = append(rows, []string{p.Broker, p.Group, p.Topic, fmt.Sprint(p.Partition), p.Offset, p.Moved.UTC().Format(time.RFC3339), next})
	}
	var text strings.Builder
	err := cli.Table(&text, rows)
	reply.Text = text.String()
	return reply, err
}
