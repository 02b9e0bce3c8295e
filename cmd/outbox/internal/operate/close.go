package operate

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/reception"
	"github.com/outbox-suite/outbox/internal/operators/selection"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// ClosePosition is the command outbox close-position.
var ClosePosition = cli.Command{
	Name: "close-position", Summary: "let a subscriber switch to a broker without a gap",
	Keywords: "switch hand-over source",
	Help: `
Run this before you deploy a subscriber's release that reads a broker. It checks that
the producer's relays publish to one, and waits until the subscriber has read all that
came before. Then it closes the subscriber's positions in the topics. Without that, the
new release reports a loss. The subscriber keeps reading until you stop it.

The broker must already keep the consumer's messages, in a stream or in its queue.
See docs/consume/subscriptions.md.

The consumer's user needs the operator's role.` + scope.PairHelp,
	Examples: `
  outbox close-position --from sqlite:orders.db --topic orders \
    --to 'sqlite:billing.db#prefix=billing'`,
	FlagGroups: []cli.FlagGroup{{Title: "Common flags", Names: "from to topic"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var flags scope.PairFlags
		var by actor
		flags.Define(fs)
		by.flags(fs)
		return func(ctx context.Context, p *cli.Process) error {
			pair, err := flags.Open(ctx, p)
			if err != nil {
				return err
			}
			defer pair.Close()
			if err := closePositions(ctx, p, pair, &by); err != nil {
				return err
			}
			_, err = fmt.Fprintf(p.Stdout, "the positions in %s are closed: deploy the release that reads the broker, and then remove the subscriber at the producer\n", quoteSome(pair.Producer.Topics))
			return err
		}
	},
}

func closePositions(ctx context.Context, p *cli.Process, pair *scope.Pair, by *actor) error {
	o, topics := pair.Consumer, pair.Producer.Topics
	operator, err := by.as(o)
	if err != nil {
		return err
	}
	keys, err := reception.Closable(ctx, pair.Producer.Outbox, o.Outbox, topics, func() { p.Tell("waiting until the subscriber has read all that is published\n") })
	if err != nil {
		return err
	}
	var flags []string
	for _, topic := range topics {
		flags = append(flags, "--topic "+shell.Quote(topic))
	}
	_, err = selection.RecorderOf(operator)(ctx, outbox.ActionClosePosition, strings.Join(flags, " "), func() (int, error) {
		if err := position.TableOf(engine.Of(o), o.DB()).Close(ctx, keys); err != nil {
			return 0, err
		}
		return len(keys), nil
	})
	return err
}
