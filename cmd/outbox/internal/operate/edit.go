package operate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/input"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/frozen"
	"github.com/outbox-suite/outbox/internal/media"
)

// editHelp is the part of requeue's help that explains --payload-file.
const editHelp = `

With --payload-file, --id and --reason, it first replaces one dead message's payload.
The old payload is lost, so save it with outbox show --raw. The receiver gets the
header outboxedited, and the audit has the hashes of both payloads.`

// editFlags holds the flags with which requeue replaces a payload.
type editFlags struct {
	given      bool
	file       string
	maxPayload int
}

func (e *editFlags) flags(fs *flag.FlagSet) {
	fs.Func("payload-file", "replace the dead message's payload with this `file`; - is standard input", func(file string) error {
		if file == "" || e.given {
			return errors.New("name one file, or - for standard input")
		}
		e.given = true
		e.file = file
		return nil
	})
	cli.NumberFlag(fs, &e.maxPayload, "max-payload", "with --payload-file: the file's maximum size in `bytes` (default 1048576)")
}

// An editRequest holds requeue's other flags.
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
		return cli.Usagef("payload-file is for the dead message with this id: leave out --limit and the other filters")
	case strings.TrimSpace(r.by.reason) == "" && !r.dryRun:
		return cli.Usagef("payload-file needs a reason for the audit: give --reason")
	}
	return nil
}

func (e *editFlags) run(ctx context.Context, p *cli.Process, r editRequest) error {
	if err := r.check(); err != nil {
		return err
	}
	r.scope.Limits.Payload = cmp.Or(e.maxPayload, defaultMaxPayload)
	o, err := r.scope.Only(ctx, p)
	if err != nil {
		return err
	}
	defer o.Close()
	file, err := e.await(ctx, p.Stdin, r.scope.Limits.Payload)
	if err != nil {
		return fmt.Errorf("payload-file: %w", err)
	}
	return r.edit(ctx, p, o, file)
}

// await calls read, and returns early if ctx ends: a pipe or a terminal can block for ever.
func (e *editFlags) await(ctx context.Context, stdin io.Reader, most int) ([]byte, error) {
	var file []byte
	done := make(chan error, 1)
	go func() {
		var err error
		file, err = e.read(stdin, most)
		done <- err
	}()
	select {
	case err := <-done:
		return file, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (e *editFlags) read(in io.Reader, most int) ([]byte, error) {
	if e.file != "-" {
		f, err := os.Open(e.file)
		if err != nil {
			return nil, err
		}
		defer f.Close() //nolint:errcheck // it is only read
		in = f
	}
	file, err := io.ReadAll(io.LimitReader(in, int64(most)+1))
	if len(file) > most {
		return nil, fmt.Errorf("it has more than %d bytes: shorten it, or raise --max-payload", most)
	}
	return file, err
}

func (r *editRequest) edit(ctx context.Context, p *cli.Process, o *database.Opened, file []byte) error {
	id := r.filter.IDs[0]
	dead, err := o.Parked(ctx, outbox.Filter{IDs: r.filter.IDs, States: []string{outbox.Dead}}, 0, 1)
	if err != nil {
		return err
	}
	if len(dead) == 0 {
		return fmt.Errorf("%w, so nothing is changed: %s", outbox.ErrNotDead, o.Address("`outbox find --id "+id.String()+"` shows its state"))
	}
	old := &dead[0]
	payload, err := input.Payload(file, old.ContentType, old.Payload)
	if err != nil {
		return err
	}
	oldHash := sha256.Sum256(old.Payload)
	newHash := sha256.Sum256(payload)
	done, err := r.apply(ctx, o, outbox.Edit{ID: id, Payload: payload, OldSHA256: oldHash[:]})
	if err != nil {
		return err
	}
	tellSurprises(p, old, file, payload)
	if r.asJSON {
		return cli.WriteJSON(p.Stdout, map[string]any{
			strings.ReplaceAll(done, " ", "_"): 1,
			"old_sha256":                       hex.EncodeToString(oldHash[:]),
			"new_sha256":                       hex.EncodeToString(newHash[:]),
		})
	}
	_, err = fmt.Fprintf(p.Stdout, "1 message %s with a new payload\nold: SHA-256 %x, %d bytes\nnew: SHA-256 %x, %d bytes\n",
		done, oldHash, len(old.Payload), newHash, len(payload))
	return err
}

// apply makes the edit, or only checks it in a dry run. It returns the words for the result.
func (r *editRequest) apply(ctx context.Context, o *database.Opened, edit outbox.Edit) (string, error) {
	if r.dryRun {
		return "would be requeued", o.CheckEdit(ctx, edit)
	}
	operator, err := r.by.as(o)
	if err != nil {
		return "", err
	}
	return "requeued", operator.RequeueEdited(ctx, edit)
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
	var headers map[string]string
	_ = json.Unmarshal([]byte(old.Headers), &headers) // the edit has checked them
	deadline := frozen.ParseExpiry(headers[frozen.ExpiryHeader])
	tooLate := !deadline.IsZero() && deadline.Before(time.Now()) && old.Replay == 0
	if tooLate {
		p.Tell("the message's deadline has passed, so it expires: replay it afterwards to send it anyway\n")
	}
}
