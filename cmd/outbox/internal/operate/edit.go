package operate

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/input"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// Edit is the command outbox edit.
var Edit = cli.Command{
	Name: "edit", Summary: "correct the payloads of waiting messages, in their place",
	Keywords: "correct fix patch amend rewrite bulk",
	Help: `
Replaces payloads. Each message keeps its id and its place in its key. It must be
dead, scheduled or paused, or held behind a dead or paused one. A dead message is then
requeued, and any other keeps its state and its time. For a retry, pause first.

The command reads the output of outbox parked --json --payload from standard input, or
from --file. Change data, or data_base64 if the payload is not JSON. It checks all
messages before it changes any. A second run with the same input does no harm. For one
message, you can give --id and --payload-file instead.

The input may also be several listings, an array of messages, or one message a line, up
to 100,000 messages. Each needs only id, and data or data_base64. A listing made with
--config has its messages at .outboxes[].result.messages[]. data is stored without white
space. For exact bytes, change data_base64 and delete data. --payload-file stores exact
bytes too, except that it converts JSON from UTF-16 and drops its byte order mark.

Do not resume the topic, or requeue or discard its dead letters, while the command runs,
or it stops with an error. A consumer's undecodable message must be dead. Its payload is
the body that the broker delivered, which the consumer decodes again after the edit. It
is then handled after any newer messages of its key.

The old payloads are lost, so keep the listing. Receivers get the header outboxedited,
and the audit has the hashes of both payloads. The command and its dry run say how
many of the messages were edited before.`,
	Examples: `
  outbox parked --topic orders --json --payload --limit 10000 > wrong.json
  jq '.outboxes[]?.result // . | .messages[].data.currency = "EUR"' \
    wrong.json > right.json
  outbox edit --file right.json --dry-run
  outbox edit --file right.json --reason 'wrong currency'`,
	FlagGroups: []cli.FlagGroup{{Title: "Edit flags", Names: "file dry-run id payload-file max-payload"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var f filterFlags
		var one editFlags
		r := editRequest{scope: new(scope.Scope)}
		r.scope.Flags(fs)
		r.by.flags(fs)
		one.flags(fs)
		fs.Func("id", "with --payload-file: the message's `id`", f.addID)
		file := fs.String("file", "-", "the `file` with the corrected listing; - is standard input")
		fs.BoolVar(&r.dryRun, "dry-run", false, "check and count the messages without changing them")
		fs.BoolVar(&r.asJSON, "json", false, "print a JSON object with the number")
		return func(ctx context.Context, p *cli.Process) error {
			r.filter = f.Filter
			switch {
			case one.given && cli.Given(fs, "file"):
				return cli.Usagef("file and payload-file are both set: choose one")
			case one.given:
				return one.run(ctx, p, r)
			case len(f.IDs) > 0:
				return cli.Usagef("id is for --payload-file, which takes a bare payload: for a listing, leave --id out")
			}
			o, err := one.open(ctx, p, r.scope)
			if err != nil {
				return err
			}
			defer o.Close()
			in := openInput(ctx, p.Stdin, *file)
			defer in.Close() //nolint:errcheck // it is only read
			return o.AddressError(r.editListing(ctx, p, o, in))
		}
	},
}

// listedSize bounds the JSON of a listed message. It has the payload twice, and indentation can outweigh both.
func listedSize(payload int) int { return 32*payload + 1<<20 }

func (r *editRequest) editListing(ctx context.Context, p *cli.Process, o *database.Opened, in io.Reader) error {
	p.Progress().Show("reading the listing …")
	edit, err := r.selectListing(ctx, o, in)
	p.Progress().Clear()
	tellOthersIf(ctx, p, o, errors.Is(err, outbox.ErrNotDead))
	if err != nil {
		return err
	}
	defer edit.selection.Close() //nolint:errcheck // it only removes a temporary file
	reply, err := edit.run(ctx, p, o)
	if err != nil {
		return err
	}
	if r.asJSON {
		return cli.WriteJSON(p.Stdout, reply.JSON)
	}
	_, err = io.WriteString(p.Stdout, cli.EscapedLines(reply.Text))
	return err
}

func (r *editRequest) selectListing(ctx context.Context, o *database.Opened, in io.Reader) (repair, error) {
	listing, err := input.NewListing(in, listedSize(r.scope.Limits.Payload))
	if err != nil {
		return repair{}, err
	}
	found := corrections{o: o, changes: make(map[string]int)}
	s, err := o.SelectEdits(ctx, found.edits(ctx, listing))
	if err != nil {
		return repair{}, err
	}
	edit := repair{selection: s, by: r.by, dryRun: r.dryRun, done: "edited", split: true, notes: found.notes()}
	if dead := s.States()[outbox.Dead]; dead > 0 {
		edit.notes = append(edit.notes, fmt.Sprintf("this requeues %s from state dead, and held ones follow unless they are paused", cli.Messages(dead)))
	}
	if listing.Partial {
		edit.notes = append(edit.notes, "the listing ends early, so more messages may be wrong: list the rest with --after, or raise --limit")
	}
	return edit, nil
}

// corrections turns a listing into edits, and sums up what they change.
type corrections struct {
	o         *database.Opened
	untouched int
	changes   map[string]int // the number of messages, by description
}

// mostChanges bounds the descriptions, since each payload may have fields of its own.
const mostChanges = 20

func (c *corrections) edits(ctx context.Context, listing *input.Listing) iter.Seq2[outbox.Edit, error] {
	return func(yield func(outbox.Edit, error) bool) {
		for step, err := range selection.Steps(listing.All(), func(m input.Correction) int { return m.Size() }) {
			more := false
			if err == nil {
				more, err = c.yieldEdits(ctx, step, yield)
			}
			if err != nil {
				yield(outbox.Edit{}, fmt.Errorf("%w\nnothing is changed", err))
			}
			if !more {
				return
			}
		}
	}
}

// yieldEdits yields the edits that some listed messages ask for, and reports whether yield wants more.
func (c *corrections) yieldEdits(ctx context.Context, step []input.Correction, yield func(outbox.Edit, error) bool) (bool, error) {
	batches, err := selection.SplitByStored(ctx, sourceOf(c.o), step, func(m input.Correction) [16]byte { return m.ID })
	if err != nil {
		return false, readError(c.o, err)
	}
	for _, batch := range batches {
		ids := make([][16]byte, len(batch))
		for i := range batch {
			ids[i] = batch[i].ID
		}
		stored, err := toEdit(ctx, c.o, ids...)
		if err != nil {
			return false, err
		}
		for i := range batch {
			e, changed, err := c.editOf(&batch[i], stored[ids[i]])
			if err != nil || changed && !yield(e, nil) {
				return false, err
			}
		}
	}
	return true, nil
}

// editOf returns the edit that a listed message asks for, and reports whether it asks for one.
func (c *corrections) editOf(message *input.Correction, stored *outbox.Parked) (outbox.Edit, bool, error) {
	e, changed, err := message.Edit(stored)
	switch {
	case err != nil:
		return e, false, fmt.Errorf("message %s: %w", message.ID, err)
	case !changed:
		c.untouched++
	case stored != nil:
		c.count(input.Changes(stored.Payload, e.Payload))
	}
	return e, changed, nil
}

func (c *corrections) count(changes []string) {
	more := false
	for _, change := range changes {
		if c.changes[change] > 0 || len(c.changes) < mostChanges {
			c.changes[change]++
		} else {
			more = true
		}
	}
	if more {
		c.changes["touches further fields"]++
	}
}

func (c *corrections) notes() (notes []string) {
	for _, change := range slices.Sorted(maps.Keys(c.changes)) {
		notes = append(notes, fmt.Sprintf("this %s in %s", change, cli.Messages(c.changes[change])))
	}
	if c.untouched > 0 {
		notes = append(notes, fmt.Sprintf("this skips %s whose data and data_base64 are as listed", cli.Messages(c.untouched)))
	}
	return notes
}
