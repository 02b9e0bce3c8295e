package operate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/input"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/helpers/media"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// editHelp is the part of requeue's help that explains --payload-file.
const editHelp = `

With --payload-file and --id, it does what outbox edit does: it replaces one message's
payload, and requeues the message only if it is dead.`

// editFlags holds the flags that replace one payload.
type editFlags struct {
	given      bool
	file       string
	maxPayload int
}

func (e *editFlags) flags(fs *flag.FlagSet) {
	fs.Func("payload-file", "replace one message's payload with this `file`; - is standard input", func(file string) error {
		if file == "" {
			return errors.New("name one file, or - for standard input")
		}
		e.given = true
		e.file = file
		return nil
	})
	cli.NumberFlag(fs, &e.maxPayload, "max-payload", "the maximum size of a new payload in `bytes` (default 1048576)")
}

// An editRequest holds the command's other flags.
type editRequest struct {
	scope          *scope.Scope
	filter         outbox.Filter
	limit          int
	by             actor
	dryRun, asJSON bool
}

func (r *editRequest) check() error {
	others := r.filter
	others.IDs = nil
	switch {
	case len(r.filter.IDs) != 1:
		return cli.Usagef("payload-file is for one message: give --id once")
	case !others.IsEmpty() || r.limit != 0:
		return cli.Usagef("payload-file is for the message with this id: leave out --limit and the other filters")
	}
	return nil
}

func (e *editFlags) run(ctx context.Context, p *cli.Process, r editRequest) error {
	if err := r.check(); err != nil {
		return err
	}
	o, err := e.open(ctx, p, r.scope)
	if err != nil {
		return err
	}
	defer o.Close()
	file, err := e.read(ctx, p.Stdin, r.scope.Limits.Payload)
	if err != nil {
		return fmt.Errorf("payload-file: %w", err)
	}
	return o.AddressError(r.edit(ctx, p, o, file))
}

// open opens the one outbox that an edit works on.
func (e *editFlags) open(ctx context.Context, p *cli.Process, s *scope.Scope) (*database.Opened, error) {
	s.Limits.Payload = cmp.Or(e.maxPayload, defaultMaxPayload)
	return s.Only(ctx, p)
}

// openInput opens a file, or standard input for "-". A read fails once ctx ends: a pipe or a terminal can block for ever.
func openInput(ctx context.Context, stdin io.Reader, name string) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		defer context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })()
		w.CloseWithError(copyInput(w, stdin, name))
	}()
	return r
}

func copyInput(w io.Writer, in io.Reader, name string) error {
	if name != "-" {
		f, err := os.Open(name) //nolint:gosec // the operator names it
		if err != nil {
			return err
		}
		defer f.Close() //nolint:errcheck // it is only read
		in = f
	}
	_, err := io.Copy(w, in)
	return err
}

func (e *editFlags) read(ctx context.Context, stdin io.Reader, most int) ([]byte, error) {
	in := openInput(ctx, stdin, e.file)
	defer in.Close() //nolint:errcheck // it is only read
	file, err := io.ReadAll(io.LimitReader(in, int64(most)+1))
	if len(file) > most {
		return nil, fmt.Errorf("it has more than %d bytes: shorten it, or raise --max-payload", most)
	}
	return file, err
}

func (r *editRequest) edit(ctx context.Context, p *cli.Process, o *database.Opened, file []byte) error {
	id := r.filter.IDs[0]
	stored, err := toEdit(ctx, o, id)
	if err != nil {
		return err
	}
	old := stored[id]
	tellOthersIf(ctx, p, o, old == nil)
	old = cmp.Or(old, new(outbox.Parked)) // the selection will say where the message is
	payload, err := input.Payload(file, old.ContentType, old.Payload)
	if err != nil {
		return err
	}
	oldHash := sha256.Sum256(old.Payload)
	if input.Lists(file, oldHash[:]) {
		return errors.New("payload-file holds a listing of the message, not a payload: give it to outbox edit --file, without --id")
	}
	newHash := sha256.Sum256(payload)
	s, err := o.SelectEdit(ctx, outbox.Edit{ID: id, Payload: payload, OldSHA256: oldHash[:]})
	if err != nil {
		return err
	}
	defer s.Close() //nolint:errcheck // it only removes a temporary file
	notes := tell(p, o, s.Notes())
	if err := r.apply(ctx, o, s); err != nil {
		return err
	}
	tellSurprises(p, old, file, payload)

	done, rest := "edited", ", and stays "+old.State
	if s.States()[outbox.Dead] > 0 {
		done, rest = "requeued", " with a new payload"
	}
	if r.dryRun {
		done = "would be " + done
	}
	if r.asJSON {
		result := map[string]any{
			strings.ReplaceAll(done, " ", "_"): 1,
			"old_sha256":                       hex.EncodeToString(oldHash[:]),
			"new_sha256":                       hex.EncodeToString(newHash[:]),
		}
		addEffects(result, s)
		if len(notes) > 0 {
			result["notes"] = notes
		}
		return cli.WriteJSON(p.Stdout, result)
	}
	_, err = fmt.Fprintf(p.Stdout, "1 message %s\nold: SHA-256 %x, %d bytes\nnew: SHA-256 %x, %d bytes\n",
		done+rest, oldHash, len(old.Payload), newHash, len(payload))
	return err
}

// toEdit returns the parked message that an edit of each id would change, if there is one.
func toEdit(ctx context.Context, o *database.Opened, ids ...[16]byte) (map[[16]byte]*outbox.Parked, error) {
	rows, err := sourceOf(o).ToEdit(ctx, ids)
	if err != nil {
		return nil, readError(o, err)
	}
	first := make(map[[16]byte]*outbox.Parked, len(rows))
	for id, list := range rows {
		frozen.DecodeParked(list[0])
		first[id] = list[0]
	}
	return first, nil
}

func sourceOf(o *database.Opened) *selection.Source {
	return selection.New(engine.Of(o.Outbox), o.DB(), o.Tables().Lanes)
}

// readError returns an error of [sourceOf] as the outbox would.
func readError(o *database.Opened, err error) error {
	return &outbox.Error{Op: outbox.ActionEdit, Engine: o.Dialect().Name(), Class: o.Dialect().Classify(err), Err: err}
}

// apply makes the edit, unless this is a dry run.
func (r *editRequest) apply(ctx context.Context, o *database.Opened, s *outbox.Selection) error {
	if r.dryRun {
		return nil
	}
	operator, err := r.by.as(o)
	if err != nil {
		return err
	}
	_, err = operator.Apply(ctx, s)
	return err
}

// tellSurprises tells what the operator may not expect of an accepted edit.
func tellSurprises(p *cli.Process, old *outbox.Parked, file, payload []byte) {
	isJSON := media.IsJSON(old.ContentType)
	problem := media.CheckJSON(payload)
	gainsNewline := bytes.HasSuffix(payload, []byte("\n")) && !bytes.HasSuffix(old.Payload, []byte("\n"))
	switch {
	case !bytes.Equal(file, payload):
		p.Tell("the payload is the file's text as UTF-8, without a byte order mark\n")
	case isJSON && problem != nil:
		p.Tell("neither payload is JSON, despite the content type; if the new one should be, %s\n", problem)
	case !isJSON && gainsNewline:
		p.Tell("the new payload ends with a line break, and the old one does not\n")
	}
}
