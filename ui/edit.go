package ui

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

// maxEditForm limits the size of the form. A browser sends a line break as six bytes.
const maxEditForm = 6*maxShown + 1<<10

// draft is the form that edits a dead message's payload.
type draft struct {
	outbox.Edit
	Pos     int64
	Problem error
}

// NewSHA256 returns the hash of the new payload.
func (d draft) NewSHA256() []byte { return hashOf(d.Payload) }

// Preview returns the new payload with its hidden characters escaped.
func (d draft) Preview() string { return lines(string(d.Payload)) }

func hashOf(payload []byte) []byte {
	sum := sha256.Sum256(payload)
	return sum[:]
}

// editable reports whether a payload survives the way through a form.
func editable(payload []byte) bool {
	text := string(payload)
	return len(text) <= maxShown && isText(text) && withLineEnds(text, payload) == text
}

// withLineEnds gives text the line ends of the old payload. Browsers send every line end as CRLF.
func withLineEnds(text string, old []byte) string {
	end := "\n"
	if bytes.Contains(old, []byte("\r\n")) {
		end = "\r\n"
	}
	return strings.NewReplacer("\r\n", end, "\r", end, "\n", end).Replace(text)
}

func (p *Page) editCommand(id uuid.UUID) string {
	return p.command(outbox.ActionRequeue, "--id "+id.String()+" --payload-file FILE --reason WHY", 0)
}

var (
	errNoEdits  = failure{http.StatusForbidden, "Editing is turned off", "To turn it on, run outbox ui with --allow-edit, or set Config.AllowEdit."}
	errEditForm = failure{http.StatusBadRequest, "The form cannot be read", "Begin again, with at most 64 KiB of text."}
)

// toEdit returns the message that r names, if a form can edit it.
func (p *Page) toEdit(r *http.Request) (outbox.Parked, error) {
	if !p.edits {
		return outbox.Parked{}, errNoEdits
	}
	m, err := p.parkedAt(r)
	switch {
	case err != nil:
		return m, err
	case m.State != outbox.Dead:
		return m, failure{http.StatusConflict, "This message is not dead", "Only a dead message can be edited. Nothing was changed."}
	case outbox.IsErased(m.Headers):
		return m, failure{http.StatusConflict, "This message was erased", "You can only discard it."}
	case !editable(m.Payload):
		return m, failure{http.StatusConflict, "A form would damage this payload", "Use " + p.editCommand(m.ID) + "."}
	}
	return m, nil
}

func (p *Page) editForm(w http.ResponseWriter, r *http.Request) error {
	m, err := p.toEdit(r)
	if err != nil {
		return err
	}
	p.showDraft(w, r, draft{Pos: m.Pos, Edit: outbox.Edit{ID: m.ID, Payload: m.Payload, OldSHA256: hashOf(m.Payload)}}, nil)
	return nil
}

// showDraft shows the form. It also reports a problem with it, so that the operator keeps the text.
func (p *Page) showDraft(w http.ResponseWriter, r *http.Request, d draft, problem error) {
	status := http.StatusServiceUnavailable
	switch {
	case problem == nil:
		status = http.StatusOK
	case errors.Is(problem, outbox.ErrNotDead):
		status = http.StatusConflict
	case errors.Is(problem, outbox.ErrInvalid), errors.Is(problem, errors.ErrUnsupported):
		status = http.StatusUnprocessableEntity
	}
	d.Problem = problem
	p.render(w, r, status, "edit", "Edit and retry", d)
}

// confirmEdit reads the form, and asks to confirm it.
func (p *Page) confirmEdit(w http.ResponseWriter, r *http.Request) error {
	m, err := p.toEdit(r)
	if err != nil {
		return err
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxEditForm)
	err = r.ParseForm()
	form := r.PostForm
	if err != nil || len(form["payload"]) != 1 || !isText(form.Get("payload")) {
		return errEditForm
	}
	old, err := hex.DecodeString(form.Get("old"))
	if err != nil || len(old) != sha256.Size {
		return errEditForm
	}
	if form.Get("id") != uuid.UUID(m.ID).String() { // another message has taken the position
		return errNotParked
	}
	text := withLineEnds(form.Get("payload"), m.Payload)
	d := draft{Pos: m.Pos, Edit: outbox.Edit{ID: m.ID, Payload: []byte(text), OldSHA256: old}}
	err = p.checkDraft(r.Context(), d)
	if err != nil {
		p.showDraft(w, r, d, err)
		return nil
	}
	p.ask(w, r, &order{shown: confirmData{
		Name: outbox.ActionEdit, action: actions[outbox.ActionEdit], Count: 1, Edit: &d,
		Command: p.editCommand(m.ID), Back: p.path + "parked/" + strconv.FormatInt(m.Pos, 10),
	}})
	return nil
}

func (p *Page) checkDraft(ctx context.Context, d draft) error {
	if len(d.Payload) > maxShown {
		return &outbox.InvalidError{Field: "payload", Reason: "exceeds the page's limit of 64 KiB: use " + p.editCommand(d.ID)}
	}
	return p.given.CheckEdit(ctx, d.Edit)
}

// actOnPayload carries out a confirmed edit.
func (p *Page) actOnPayload(w http.ResponseWriter, r *http.Request, operator *outbox.Operator, d draft) {
	err := operator.RequeueEdited(r.Context(), d.Edit)
	p.log.InfoContext(r.Context(), "ui: "+outbox.ActionEdit, "who", whoOf(r), "failed", err != nil)
	if err != nil {
		p.showDraft(w, r, d, err)
		return
	}
	http.Redirect(w, r, p.path+"audit?done", http.StatusSeeOther)
}
