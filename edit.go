package outbox

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/frozen"
	"github.com/outbox-suite/outbox/internal/media"
	"github.com/outbox-suite/outbox/internal/optional"
)

// ErrNotDead means that an [Edit] changed nothing, because its message is not dead or does not exist.
var ErrNotDead = errors.New("message is not dead")

// HeaderEdited names the header that counts how often operators have replaced a message's payload.
// It does not count toward Limits.Headers.
const HeaderEdited = frozen.EditedHeader

// An Edit is a new payload for a dead message.
type Edit struct {
	// ID names the message.
	ID uuid.UUID
	// Payload is stored byte for byte. It must differ from the old payload, fit Limits.Payload and not be
	// empty. It must be JSON if the content type and the old payload are.
	Payload []byte
	// OldSHA256, if set, is the hash of the payload that the operator saw. The edit is invalid if
	// the message has another payload by now.
	OldSHA256 []byte
}

// RequeueEdited replaces a dead letter's payload and requeues it, in one transaction. The message keeps
// its id, its revision and its place in its key, and gets the header [HeaderEdited]. The old payload is lost.
// The Operator must have a reason. The audit records the hashes of both payloads.
//
// If the edit is refused, the error matches [ErrNotDead] or [ErrInvalid]. For an engine from another
// module, it matches [errors.ErrUnsupported].
func (p *Operator) RequeueEdited(ctx context.Context, e Edit) error {
	if strings.TrimSpace(p.why) == "" {
		return invalidEdit("reason", "is empty: say why the payload changes")
	}
	editor, edit, err := p.o.planEdit(ctx, e)
	if err != nil {
		return err
	}
	selection := fmt.Sprintf("--id %s (SHA-256 from %x to %x)", e.ID, sha256.Sum256(edit.Old.Payload), sha256.Sum256(edit.Payload))
	_, err = p.record(ctx, ActionEdit, selection, func() (int, error) {
		err := batchsize.Insist(ctx, p.o.dialect, func() error { return editor.Edit(ctx, p.o.db, edit) })
		if errors.Is(err, optional.ErrChanged) {
			return 0, fmt.Errorf("%s: %w, or someone has just changed it: look at it again", ActionEdit, ErrNotDead)
		}
		if err != nil {
			return 0, p.o.wrap(ActionEdit, err)
		}
		p.o.Wake() //nolint:contextcheck // the signal outlives the call
		return 1, nil
	})
	return err
}

// CheckEdit returns an error if [Operator.RequeueEdited] would refuse e now. It changes nothing.
func (o *Outbox) CheckEdit(ctx context.Context, e Edit) error {
	_, _, err := o.planEdit(ctx, e)
	return err
}

// planEdit checks e against its message, and converts it for the engine.
func (o *Outbox) planEdit(ctx context.Context, e Edit) (optional.Editor, *optional.Edit, error) {
	editor, ok := dialect.As[optional.Editor](o.store)
	if !ok {
		return nil, nil, fmt.Errorf("%s (%s): only the built-in engines can do this: %w", ActionEdit, o.dialect.Name(), errors.ErrUnsupported)
	}
	dead, err := o.store.Parked(ctx, o.db, optional.DeadWithID(e.ID), 0, 2)
	switch {
	case err != nil:
		return nil, nil, o.wrap(ActionEdit, err)
	case len(dead) == 0:
		return nil, nil, fmt.Errorf("%s: %w, or does not exist: look up its state", ActionEdit, ErrNotDead)
	case len(dead) > 1:
		return nil, nil, invalidEdit("id", "belongs to several dead messages: discard all but one, with a filter or a limit")
	}
	old := &dead[0]
	headers, err := editedHeaders(old)
	if err != nil {
		return nil, nil, err
	}
	if err := o.checkNewPayload(e, old); err != nil {
		return nil, nil, err
	}
	return editor, &optional.Edit{Old: old, Headers: headers, Payload: e.Payload}, nil
}

// editedHeaders returns m's headers with one more edit counted. It refuses a message that no payload can repair.
func editedHeaders(m *Parked) (string, error) {
	var headers map[string]string
	err := json.Unmarshal([]byte(m.Headers), &headers)
	switch {
	case IsErased(m.Headers):
		return "", invalidEdit("message", "was erased: discard it")
	case err != nil:
		return "", invalidEdit("message", "has headers that are not a JSON object of strings: discard it, and enqueue it again")
	case m.Type == frozen.LostType && headers[frozen.ReasonHeader] != "":
		return "", invalidEdit("message", "is the notice of a loss: discard it")
	case m.Type == frozen.UndecodableType && !frozen.Redecodes(headers):
		return "", invalidEdit("message", "cannot be decoded again: discard it, and have its producer send it again")
	case headers == nil:
		headers = make(map[string]string)
	}
	edits, _ := strconv.Atoi(headers[HeaderEdited]) // 0 without the header
	headers[HeaderEdited] = strconv.Itoa(edits + 1)
	encoded, err := json.Marshal(headers)
	return string(encoded), err
}

func (o *Outbox) checkNewPayload(e Edit, old *Parked) error {
	oldHash := sha256.Sum256(old.Payload)
	switch {
	case len(e.OldSHA256) > 0 && !bytes.Equal(e.OldSHA256, oldHash[:]):
		return invalidEdit("payload", "has changed since it was shown: look at the message again")
	case len(e.Payload) == 0:
		return invalidEdit("payload", "is empty: give the corrected one, or discard the message")
	case len(e.Payload) > o.limits.Payload:
		return invalidEdit("payload", fmt.Sprintf("has %d bytes, the limit is %d: shorten it, or raise Limits.Payload", len(e.Payload), o.limits.Payload))
	case bytes.Equal(e.Payload, old.Payload):
		return invalidEdit("payload", "is the same as before: correct it, or requeue the message without an edit")
	}
	// The content type alone proves nothing: JSON is the default, and Enqueue does not check it.
	wasJSON := media.IsJSON(old.ContentType) && media.CheckJSON(old.Payload) == nil
	problem := media.CheckJSON(e.Payload)
	if wasJSON && problem != nil {
		return invalidEdit("payload", "must be JSON, like the old one: "+problem.Error())
	}
	return nil
}

func invalidEdit(field, reason string) error {
	return fmt.Errorf("%s: %w", ActionEdit, &InvalidError{Field: field, Reason: reason})
}
