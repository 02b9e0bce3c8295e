package operate

import (
	"cmp"
	"context"
	"flag"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/receive"
)

// Verify is the command outbox verify.
var Verify = cli.Command{
	Name: "verify", Summary: "check that a consumer has handled all that was published",
	Keywords: "reconcile compare prove missing",
	Help: `
Looks up each message that a producer has published in one consumer's tables, and
counts what has become of them. It lists those that are not handled, in no order. It
only reads, and both outboxes may be in use.

  handled    a handler has committed it
  ignored    the consumer has skipped it on purpose
  waiting    it is on its way, or waits in the consumer's outbox
  dead       it is a dead letter at the consumer
  discarded  it was discarded at the consumer, or has expired there
  missing    the consumer lacks it, and it is no longer on its way
  unknown    the tables do not show its state

It exits with 0 only if each message is handled or ignored. It exits with 3 if one is
missing, dead or discarded. Otherwise it exits with 4: some still wait, or it cannot
know, as after a purge or if a topic seems to be mistyped. It may wait some seconds
for the consumer's receivers.

The consumer's user needs the operator's role.` + scope.PairHelp,
	Examples: `
  outbox verify --config shop.yaml --from orders --to billing --topic orders \
    --since 2h --until 5m
  outbox verify --from sqlite:orders.db --topic orders --since 24h \
    --to 'sqlite:billing.db#prefix=billing' --state missing --json`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Common flags", Names: "from to topic since until name"},
		{Title: "Filter flags", Names: "id key type header state"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		v := &verify{pair: scope.PairFlags{InboxSuffices: true}}
		v.pair.Define(fs)
		fs.Func("since", "messages that were published since that `time`: 2h or 2026-01-31T15:04:05Z", timeFlag(&v.opts.Since))
		fs.Func("until", "messages that were published before that `time`: 30m or 2026-01-31T15:34:05Z; default: now", timeFlag(&v.opts.Until))
		fs.Func("name", "the consumer's `name`, if its inbox has several; default: the one that receives there", notEmpty(&v.opts.Consumer))
		v.filter.content(fs)
		v.filter.states(fs, "list only the messages in this `state`, and still count all; may be repeated", unhandledStates...)
		fs.BoolVar(&v.asJSON, "json", false, "print a JSON object: messages, summary and verdict")
		return v.run
	},
}

var unhandledStates = []string{
	string(receive.Missing), string(receive.Dead), string(receive.Discarded), string(receive.Waiting), string(receive.Ignored), string(receive.Unknown),
}

// verify holds the options of the command.
type verify struct {
	pair   scope.PairFlags
	filter filterFlags
	opts   receive.VerifyOptions
	asJSON bool
}

type unhandledJSON struct {
	ID          uuid.UUID     `json:"id"`
	State       receive.State `json:"state"`
	Topic       string        `json:"topic"`
	Type        string        `json:"type"`
	Key         string        `json:"key"`
	PublishedAt time.Time     `json:"published_at"`
}

type verifySummary struct {
	Consumer    string   `json:"consumer"`
	Published   int      `json:"published"`
	Handled     int      `json:"handled"`
	Ignored     int      `json:"ignored"`
	Dead        int      `json:"dead"`
	Discarded   int      `json:"discarded"`
	Waiting     int      `json:"waiting"`
	Missing     int      `json:"missing"`
	Unknown     int      `json:"unknown"`
	BeforeStart int      `json:"before_start"`
	Doubts      []string `json:"doubts"`
}

func (v *verify) run(ctx context.Context, p *cli.Process) error {
	if v.opts.Since.IsZero() {
		return cli.Usagef("no span: give --since, for example 2h")
	}
	pair, err := v.pair.Open(ctx, p)
	if err != nil {
		return err
	}
	defer pair.Close()
	var result receive.VerifyResult
	j := scope.Job{AsJSON: v.asJSON, List: []string{"ID", "STATE", "PUBLISHED AT", "TOPIC", "TYPE", "KEY"}}
	j.Fill = func(ctx context.Context, p *cli.Process, o *database.Opened, l *scope.List) (_ scope.Reply, err error) {
		var notes []string
		opts := v.listing(ctx, p, l)
		opts.Note = func(note string) { notes = append(notes, note) }
		if result, err = receive.Verify(ctx, pair.Producer, o.Outbox, opts); err != nil {
			return scope.Reply{}, o.SuggestPrefix(ctx, err)
		}
		l.Fields["verdict"], l.Fields["summary"] = result.Verdict(), verifySummary{
			result.Consumer, result.Published, result.Handled, result.Ignored, result.Dead, result.Discarded, result.Waiting, result.Missing, result.Unknown,
			result.BeforeStart, append([]string{}, result.Doubts...),
		}
		if result.Published+result.BeforeStart == 0 && len(notes) == 0 {
			notes = append(notes, "there is nothing to check: no published message matches the filter")
		}
		tellNotes(p, notes)
		return scope.Reply{Text: v.text(result, pair, l.Len() > 0)}, nil
	}
	if err := j.RunOn(ctx, p, pair.Consumer); err != nil {
		return err
	}
	return verdictOf(result.Verdict() == receive.NotHandled, result.Verdict() != receive.AllHandled)
}

// listing returns the options that add the unhandled messages to l.
func (v *verify) listing(ctx context.Context, p *cli.Process, l *scope.List) receive.VerifyOptions {
	opts, short := v.opts, cli.ClipFor(p.Stdout)
	opts.Filter = v.filter.Filter
	opts.Filter.States = nil
	opts.Unhandled = func(m receive.Unhandled) error {
		if len(v.filter.States) > 0 && !slices.Contains(v.filter.States, string(m.State)) {
			return nil
		}
		return l.Add(ctx, unhandledJSON{m.ID, m.State, m.Topic, m.Type, m.Key, m.Published}, func() []string {
			return []string{m.ID.String(), string(m.State), m.Published.Format(time.RFC3339), short(m.Topic, 30), short(m.Type, 30), cmp.Or(short(m.Key, 40), "-")}
		})
	}
	return opts
}

// text returns what follows the list.
func (v *verify) text(result receive.VerifyResult, pair *scope.Pair, listed bool) string {
	var text strings.Builder
	if listed {
		text.WriteString("\n")
	}
	text.WriteString(result.String() + "\n")
	if result.BeforeStart > 0 {
		text.WriteString("Not counted: " + cli.Messages(result.BeforeStart) + " from before the consumer's start.\n")
	}
	if result.Missing > 0 {
		since := cmp.Or(result.FirstRun, v.opts.Since) // the consumer may not want older ones
		text.WriteString("To get the missing ones, run " + pair.Command("catch-up", sinceFlag(since)).String() + "\n")
		text.WriteString("It lists the keys that have newer messages at the consumer. Those need --again, which repeats the newer ones.\n")
	}
	if result.Waiting > 0 && result.Verdict() == receive.CannotKnow {
		text.WriteString("Some still wait: verify again later.\n")
	}
	return text.String() + doubtLines(result.Doubts)
}
