package operate

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// Replay is the command outbox replay.
var Replay = cli.Command{
	Name: "replay", Summary: "send published, discarded or expired messages again",
	Keywords: "resend republish redeliver",
	Help: `
Published, discarded and expired messages are called done, and are kept until the
retention ends. This command publishes them again, oldest first, with the same ids and
marked as a replay. Our consumers skip the ids that they have, so that is for other
readers. To give a consumer what it lacks, use outbox catch-up. Give a filter, or --all.

Discarded messages are replayed only with --id or --state discarded, which includes the
expired ones. --state expired selects only those. Each returns to its old place in its
key, without a deadline, and is not selected again. A scheduled one keeps its due time.
With --new-ids or published messages, all go behind the waiting ones instead.

It leaves out and counts a discarded or expired message whose key has gone on. In a
consumer's own outbox, it does the same with a message that no handler has got, such as
an ignored one. --reorder sends those too, after the newer ones.

With --new-ids, consumers handle the messages again: each gets a new id, and the
header replayof with its old one. To reach only one consumer, replay that consumer's
own outbox, with its name as --prefix. No key may end in an older state. So it refuses a
filter or a limit that leaves out a newer done message of a selected key, and it also
repeats the newer ones that wait or arrive meanwhile. --reorder turns both off.
The dry run lists the types whose handlers would run again.

--since and --until select by the time a message was done. Give a timestamp, or an age
by the database's clock.
--enqueued-since selects by the time it was enqueued. If a purge may have taken messages
since that time, the command replays the others, says so, and exits with 4.

A replay runs in small transactions. If interrupted, it prints how to continue: the
same command with --resume replays no message twice. --limit applies to each run. If the
server's timeout ends the search, narrow it with --since and --until.` + scope.ChangeHelp,
	Examples: `
  outbox replay --topic orders --since 2h --until 30m --dry-run
  outbox replay --topic orders --since 2h --until 30m --rate 200
  outbox replay --state expired --topic orders --since 10m
  outbox replay --prefix billing --since 2h --new-ids`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Filter flags", Names: "id key topic type header state since until error exact-error enqueued-since all"},
		{Title: "Replay flags", Names: "dry-run limit rate new-ids reorder resume"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var f doneFlags
		var by actor
		var opts outbox.ReplayOptions
		s.ChangeFlags(fs)
		by.flags(fs)
		f.flags(fs, "done")
		f.states(fs, "messages with this `outcome`: published, discarded or expired; may be repeated; default: published, and any with --id",
			outbox.Published, outbox.Discarded, outbox.Expired)
		fs.IntVar(&opts.Limit, "limit", 0, "change at most this `number` of messages per outbox; 0: all that match")
		fs.IntVar(&opts.Rate, "rate", 0, "a rate limit: replay at most this `number` of messages per second in each outbox; 0: no limit")
		fs.StringVar(&opts.Resume, "resume", "", "continue from the `position` that an interrupted replay printed; use the same filter")
		fs.BoolVar(&opts.NewIDs, "new-ids", false, "give the messages new ids, so that consumers handle them again")
		fs.BoolVar(&opts.Reorder, "reorder", false, "take exactly the selected messages, although they may then overwrite newer data")
		fs.BoolVar(&opts.DryRun, "dry-run", false, "count the messages without changing them")
		asJSON := fs.Bool("json", false, "print a JSON object with the number")
		return func(ctx context.Context, p *cli.Process) error {
			if err := f.check(opts.Limit); err != nil {
				return err
			}
			switch {
			case opts.Rate < 0:
				return cli.Usagef("rate is %d: give a number above 0, or 0 for no bound", opts.Rate)
			case f.IsEmpty():
				return cli.Usagef("nothing is selected: give --id, --key, --topic, --type, --header, --state, --error, --enqueued-since, --since or --until, or --all")
			}
			j := scope.Job{Changes: !opts.DryRun, Long: true, AsJSON: *asJSON, Do: func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
				return replay(ctx, p, o, by, f.Filter, opts)
			}}
			if opts.Resume != "" {
				j.Position = "resume"
			}
			if opts.Resume != "" && cli.Given(fs, "since", "until") {
				p.Tell("a resumed replay keeps the times that --since and --until gave its first run\n")
			}
			return s.Run(ctx, p, j)
		}
	},
}

// replay runs a replay, and says how to continue after an error.
func replay(ctx context.Context, p *cli.Process, o *database.Opened, by actor, f outbox.Filter, opts outbox.ReplayOptions) (scope.Reply, error) {
	r := repair{by: by, dryRun: opts.DryRun, done: "replayed"}
	byDefault := len(f.States)+len(f.IDs) == 0
	if len(f.IDs) > 0 {
		r.whyNone = ": a replay skips messages that are waiting, recovered, replaced or erased"
	}
	if byDefault && !f.All && opts.Resume == "" {
		r.whyNone = ": without --state only published ones are selected; see also --state discarded and --state expired"
	}
	r.whyNone += headerHint(f)
	onlyPublished := byDefault || slices.Equal(f.States, []string{outbox.Published})
	controls, err := control.Read(ctx, o.Store(), o.DB())
	ofHandlers := err != nil || controls.Handlers.Consumer != "" // such a replay may leave messages out, and must say so
	needsCount := opts.DryRun || opts.NewIDs || opts.Limit > 0 || p.Progress().Visible() || ofHandlers
	if !opts.NewIDs {
		r.ofPublished = sameIDsHint
	}
	if !opts.NewIDs && !ofHandlers {
		r.ofPublished += catchUpHint
	}
	run := r.replaySelection
	if onlyPublished && !needsCount {
		run = r.replayUncounted
	}
	reply, err := run(ctx, p, o, f, opts)
	broken, resumable := errors.AsType[*outbox.ReplayError](err)
	if !resumable || opts.DryRun {
		return reply, err
	}
	rest := o.Selector()
	if opts.Limit > 0 {
		rest += fmt.Sprintf("--limit %d ", opts.Limit-broken.Replayed)
	}
	return reply, fmt.Errorf("%w\nat least %s replayed before; continue with the same command and %s--resume %s", broken, cli.Messages(broken.Replayed), rest, broken.Resume)
}

const (
	sameIDsHint = "consumers skip the messages that they have handled; --new-ids makes them handle those again\n"
	catchUpHint = "to give a consumer messages that it lacks, use outbox catch-up: a replay would bring them behind newer ones\n"
)

// incomplete marks the reply of a replay whose span a purge has reached, unless keptSince is zero.
func incomplete(reply scope.Reply, keptSince time.Time) (scope.Reply, error) {
	result, ok := reply.JSON.(map[string]any)
	if !ok || keptSince.IsZero() {
		return reply, nil
	}
	result["kept_since"] = keptSince
	reply.State = "incomplete"
	return reply, cli.ErrInconclusive
}

func (r repair) replaySelection(ctx context.Context, p *cli.Process, o *database.Opened, f outbox.Filter, opts outbox.ReplayOptions) (_ scope.Reply, err error) {
	progress := replayProgress{p: p, o: o}
	opts.Progress = progress.report
	p.Progress().Show("selecting …")
	r.selection, err = o.SelectReplay(ctx, f, opts)
	p.Progress().Clear()
	if err != nil {
		return scope.Reply{}, err
	}
	defer r.selection.Close() //nolint:errcheck // it only removes a temporary file
	progress.total = r.selection.Len()
	states := r.selection.States()
	if states[outbox.Published] > 0 && r.ofPublished != "" {
		p.Tell("%s", r.ofPublished)
	}
	if order := r.selection.Order(); order.OvertakenKeys > 0 || order.Incomplete {
		r.whyNone = "" // the notes say why
	}
	r.split = len(f.States) > 1 || len(states) > 1
	reply, err := r.run(ctx, p, o)
	if err != nil {
		return reply, err
	}
	return incomplete(reply, r.selection.KeptSince())
}

// replayUncounted replays published messages with their ids, without the notes of a dry run. A count would nearly double the time.
func (r repair) replayUncounted(ctx context.Context, p *cli.Process, o *database.Opened, f outbox.Filter, opts outbox.ReplayOptions) (scope.Reply, error) {
	operator, err := r.by.as(o)
	if err != nil {
		return scope.Reply{}, err
	}
	progress := replayProgress{p: p, o: o}
	opts.Progress = progress.report
	n, err := operator.ReplayWith(ctx, f, opts)
	if n > 0 {
		p.Tell("%s", r.ofPublished)
	}
	if purged, ok := errors.AsType[*outbox.PurgedError](err); ok {
		return incomplete(r.reply(r.done, n, n, tell(p, o, []string{purged.Error()})), purged.KeptSince)
	}
	if err != nil && n > 0 {
		err = fmt.Errorf("%w (at least %s replayed before)", err, cli.Messages(n))
	}
	if err != nil {
		return scope.Reply{}, err
	}
	tellOthersIf(ctx, p, o, n == 0)
	return r.reply(r.done, n, n, nil), nil
}

// A replayProgress shows a bar on a terminal. After the first step it prints how to resume, in case the process is killed.
type replayProgress struct {
	p            *cli.Process
	o            *database.Opened
	total, steps int
	first        string // the position before the first step
	shown        time.Time
}

func (r *replayProgress) report(n int, resume string) {
	line := r.p.Progress()
	r.steps++
	switch r.steps {
	case 1:
		r.first = resume
	case 2:
		line.Clear()
		r.p.Tell("if this is interrupted, continue with the same command and %s--resume %s\n", r.o.Selector(), r.first)
	}
	if time.Since(r.shown) > 200*time.Millisecond {
		r.shown = time.Now()
		line.Show("%s", bar(n, r.total))
	}
}

// bar returns a progress bar, or just the count if total is 0.
func bar(n, total int) string {
	if total == 0 {
		return cli.Messages(n) + " …"
	}
	const width = 30
	part := min(width, width*n/total)
	return fmt.Sprintf("[%s%s] %d of %s", strings.Repeat("#", part), strings.Repeat(".", width-part), n, cli.Messages(total))
}
