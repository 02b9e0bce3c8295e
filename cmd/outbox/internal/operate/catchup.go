package operate

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/receive"
)

// CatchUp is the command outbox catch-up.
var CatchUp = cli.Command{
	Name: "catch-up", Summary: "give one consumer the messages that it has missed",
	Keywords: "catchup backfill recover fill mend",
	Help: `
Reads what a producer has published, and stores what one consumer lacks in that
consumer's outbox. No other consumer gets anything. The consumer may keep running: its
receivers wait meanwhile. After an interruption, run the command again. It stores
nothing twice.

Nothing comes from before the consumer's --start. Without one, the command stores nothing
if it finds missing messages from before the consumer's first run, which may not be
meant for it. Then begin the span at that run, or add --before-first-run to get them.

No key goes back to an older state. If the consumer has a newer message of a key, the
command leaves that key alone, lists it, and exits with 3. With --again, the consumer
gets each such key from its first missing message to its newest. It then handles the
newer ones a second time, under new ids, so its handlers must bear that. With --reorder,
it gets only the missing ones, after the newer ones.

It exits with 4 if messages may be missing that it cannot bring back, as when the
producer has purged a part of the span, or if a topic seems to be mistyped. A dry run
exits as the real one would.

The consumer's user needs the roles of operator, relay and consumer.` + scope.PairHelp,
	Examples: `
  outbox catch-up --config shop.yaml --from orders --to billing --topic orders \
    --since 2h --dry-run
  outbox catch-up --from sqlite:orders.db --topic orders \
    --to 'sqlite:billing.db#prefix=billing' --since 2026-01-31T15:04:05Z`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Common flags", Names: "from to topic since"},
		{Title: "Catch-up flags", Names: "dry-run again reorder refused before-first-run max-payload"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		c := &catchUp{pair: scope.PairFlags{Fills: true}}
		c.pair.Define(fs)
		c.by.flags(fs)
		fs.Func("since", "the `time` before the first missing message was published: 2h or 2026-01-31T15:04:05Z", timeFlag(&c.opts.Since))
		fs.BoolVar(&c.opts.Again, "again", false, "also repair the keys that have gone on; the consumer handles their newer messages again")
		fs.BoolVar(&c.opts.Reorder, "reorder", false, "give the keys that have gone on only their missing messages, although those may then overwrite newer data")
		fs.BoolVar(&c.opts.Refused, "refused", false, "also bring the messages that the consumer has refused or found oversized; discard their dead letters first")
		fs.BoolVar(&c.opts.BeforeFirstRun, "before-first-run", false, "also store messages that are older than the consumer's first run")
		fs.BoolVar(&c.opts.DryRun, "dry-run", false, "count the messages without storing them")
		cli.NumberFlag(fs, &c.opts.MaxPayload, "max-payload", "the consumer's largest payload in `bytes`; default: that of the shop file, or 4194304")
		fs.BoolVar(&c.asJSON, "json", false, "print a JSON object with the numbers, the keys that are left, and the doubts")
		return c.run
	},
}

// catchUp holds the options of the command.
type catchUp struct {
	pair   scope.PairFlags
	by     actor
	opts   receive.CatchUpOptions
	asJSON bool
}

// A catchUpReport is the command's output.
type catchUpReport struct {
	DryRun    bool      `json:"dry_run"`
	Since     time.Time `json:"since"`
	Published int       `json:"published"`
	Filled    int       `json:"filled"`
	Repeated  int       `json:"repeated"`
	Left      int       `json:"left"`
	LeftKeys  []leftKey `json:"left_keys"`
	Doubts    []string  `json:"doubts"`
	Repair    string    `json:"repair,omitempty"`

	advice string // follows the list of keys
}

// A leftKey is a key that a catch-up leaves alone.
type leftKey struct {
	Key     string `json:"key"`
	Missing int    `json:"missing"`
}

func (c *catchUp) run(ctx context.Context, p *cli.Process) error {
	if c.opts.Since.IsZero() {
		return cli.Usagef("no span: give --since, a time before the first missing message was published")
	}
	pair, err := c.pair.Open(ctx, p)
	if err != nil {
		return err
	}
	defer pair.Close()
	report := catchUpReport{DryRun: c.opts.DryRun, LeftKeys: []leftKey{}}
	opts := c.opts
	opts.Who, opts.Reason = cmp.Or(c.by.by, osUser()), c.by.reason
	opts.MaxPayload = cmp.Or(opts.MaxPayload, pair.Receive.MaxPayload)
	// The keys are printed later, or a reader that stops would keep the receivers waiting.
	opts.LeftKey = func(key string, missing int) { report.LeftKeys = append(report.LeftKeys, leftKey{key, missing}) }
	var notes []string
	opts.Note = func(note string) { notes = append(notes, note) }
	p.Progress().Show("comparing …")
	result, err := receive.CatchUp(ctx, pair.Producer, pair.Consumer.Outbox, opts)
	p.Progress().Clear()
	if n := result.Filled + result.Repeated; err != nil && n > 0 && !opts.DryRun {
		err = fmt.Errorf("%w (at least %s stored before; the same command stores the rest)", err, cli.Messages(n))
	}
	if err != nil {
		return pair.Consumer.AddressError(err)
	}
	report.Since, report.Published, report.Filled, report.Repeated, report.Left = result.Since.UTC(), result.Published, result.Filled, result.Repeated, result.Left
	report.Doubts = append([]string{}, result.Doubts()...)
	c.advise(&report, pair)
	if result.Since.After(opts.Since) {
		p.Tell("the span begins at the consumer's start, since it wants no older messages\n")
	}
	tellNotes(p, notes)
	if c.asJSON {
		err = cli.WriteJSON(p.Stdout, report)
	} else {
		err = report.print(p.Stdout)
	}
	return cmp.Or(err, verdictOf(result.Left > 0, len(report.Doubts) > 0))
}

// tellNotes prints the notes of a comparison.
func tellNotes(p *cli.Process, notes []string) {
	for _, note := range notes {
		p.Tell("%s\n", cli.Escaped(note))
	}
}

// verdictOf returns the error for the exit code of a comparison. What is known to be wrong counts more than a doubt.
func verdictOf(wrong, inDoubt bool) error {
	switch {
	case wrong:
		return cli.ErrFinding
	case inDoubt:
		return cli.ErrInconclusive
	}
	return nil
}

// advise says how to repair the keys that are left.
func (c *catchUp) advise(report *catchUpReport, pair *scope.Pair) {
	switch {
	case report.Left == 0:
	case c.opts.Again:
		report.advice = "The producer has erased or purged a newer message of each, so it cannot follow again. Send their state from the producer's own data."
	default:
		flags := sinceFlag(c.opts.Since)
		if c.opts.Refused {
			flags += " --refused"
		}
		if c.opts.BeforeFirstRun {
			flags += " --before-first-run"
		}
		if c.opts.MaxPayload != 0 {
			flags += " --max-payload " + strconv.Itoa(c.opts.MaxPayload)
		}
		repair := pair.Command("catch-up", flags+" --again")
		report.Repair = repair.Line
		report.advice = "To handle each again, from its first missing message to its newest, run " + repair.String()
	}
}

// sinceFlag returns --since for a suggested command. An age would move on while the command waits.
func sinceFlag(since time.Time) string { return "--since " + since.UTC().Format(time.RFC3339Nano) }

func (r *catchUpReport) print(w io.Writer) error {
	if len(r.LeftKeys) > 0 {
		rows := [][]string{{"KEY", "MISSING"}}
		for _, left := range r.LeftKeys {
			rows = append(rows, []string{cmp.Or(left.Key, `""`), strconv.Itoa(left.Missing)})
		}
		if err := cli.Table(w, append(rows, nil)); err != nil {
			return err
		}
	}
	var text strings.Builder
	would := ""
	if r.DryRun {
		would = "would be "
	}
	fmt.Fprintf(&text, "%d published since %s: %d %sfilled, %[5]d %[4]srepeated, %[6]d %[4]sleft\n",
		r.Published, r.Since.Format(time.RFC3339), r.Filled, would, r.Repeated, r.Left)
	if r.advice != "" {
		fmt.Fprintf(&text, "The consumer has newer messages of the keys above. %s\n", r.advice)
	}
	text.WriteString(doubtLines(r.Doubts))
	_, err := io.WriteString(w, text.String())
	return err
}

// doubtLines returns a line for each reason why a comparison may be incomplete.
func doubtLines(doubts []string) string {
	var text strings.Builder
	for _, doubt := range doubts {
		text.WriteString("DOUBT: " + cli.Escaped(doubt) + "\n")
	}
	return text.String()
}
