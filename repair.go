package outbox

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/engine"
	"github.com/outbox-suite/outbox/internal/frozen"
	"github.com/outbox-suite/outbox/internal/media"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/selection"
)

// Requeue retries dead letters or other parked messages now. It resets the attempts of dead ones. All keep their
// ids, content and order, ahead of newer messages of their key. Without States or IDs, f
// selects only dead messages. Requeue skips erased messages.
//
// It first selects up to limit messages (0 means all), and then changes each at most once, a few
// hundred per transaction. It returns the number changed, even with an error.
func (o *Outbox) Requeue(ctx context.Context, f Filter, limit int) (int, error) {
	return selector(o.SelectRequeue).change(ctx, f, limit)
}

// Requeueable counts the messages that [Outbox.Requeue] would change, up to limit (0 means all).
func (o *Outbox) Requeueable(ctx context.Context, f Filter, limit int) (int, error) {
	return selector(o.SelectRequeue).count(ctx, f, limit)
}

// SelectRequeue returns the messages that [Outbox.Requeue] would change.
func (o *Outbox) SelectRequeue(ctx context.Context, f Filter, limit int) (*Selection, error) {
	d, err := o.requeueOf(f)
	if err != nil {
		return nil, err
	}
	source := o.source()
	set, err := source.ForRequeue(ctx, d, limit)
	if err != nil {
		return nil, o.wrap(ActionRequeue, err)
	}
	return o.waitingSelection(ActionRequeue, f, limit, set, source.Requeue), nil
}

// requeueOf resolves f for a requeue.
func (o *Outbox) requeueOf(f Filter) (selection.Filter, error) {
	d, err := f.ForParked().forWaiting(false)
	if err == nil && slices.Contains(f.States, Shelved) {
		err = &InvalidError{Field: "state", Reason: `"shelved" cannot be requeued: resume the messages, or change their pace`}
	}
	err = cmp.Or(err, o.supports(d))
	if err != nil {
		return d, fmt.Errorf("%s: %w", ActionRequeue, err)
	}
	return d, nil
}

// Discard moves messages to done with the outcome discarded, which releases the messages they
// held back. The filter, limit and result work as in [Outbox.Requeue]. A released message becomes
// a retry. The call that releases it spares it, unless f also selects held messages. [Outbox.Replay] undoes a discard.
//
// Discard also reaches ready messages, if f's States include [Ready], or by an id that is not parked if it has no States.
// A relay that has already read such a message may still publish it. If the Store is not a
// [dialect.ReadyDiscarder], IDs select only parked messages, and the state Ready gives an error that
// matches [errors.ErrUnsupported].
func (o *Outbox) Discard(ctx context.Context, f Filter, limit int) (int, error) {
	return selector(o.SelectDiscard).change(ctx, f, limit)
}

// Discardable counts the messages that [Outbox.Discard] would change, up to limit (0 means all).
func (o *Outbox) Discardable(ctx context.Context, f Filter, limit int) (int, error) {
	return selector(o.SelectDiscard).count(ctx, f, limit)
}

// SelectDiscard returns the messages that [Outbox.Discard] would change.
func (o *Outbox) SelectDiscard(ctx context.Context, f Filter, limit int) (*Selection, error) {
	d, err := o.discardOf(f)
	if err != nil {
		return nil, err
	}
	source := o.source()
	set, err := source.ForDiscard(ctx, d, limit)
	if err != nil {
		return nil, o.wrap(ActionDiscard, err)
	}
	return o.waitingSelection(ActionDiscard, f, limit, set, source.Discard), nil
}

// discardOf resolves f for a discard.
func (o *Outbox) discardOf(f Filter) (selection.Filter, error) {
	d, err := f.ForParked().forWaiting(true)
	err = cmp.Or(err, o.supports(d))
	if err != nil {
		return d, fmt.Errorf("%s: %w", ActionDiscard, err)
	}
	if !o.engine.Has.ReadyDiscarder && slices.Contains(f.States, Ready) {
		return d, fmt.Errorf("%s (%s): the engine can discard only parked messages: %w", ActionDiscard, o.engine.Dialect.Name(), errors.ErrUnsupported)
	}
	return d, nil
}

// A Selection holds the messages that a requeue, discard or replay will change. Show it to a person, and then
// pass it to [Operator.Apply]. Messages that come to match in the meantime stay as they are.
//
// A selection locks nothing. A large one takes a few megabytes of memory and a temporary file, so close it.
// It is not safe for concurrent use.
type Selection struct {
	o             *Outbox
	action, flags string // for the audit log
	counts        selection.Counts
	unpaused      bool                               // it is an undo that races with relays
	displaced     bool                               // see [selection.Replay]
	set           *selection.Set                     // nil if a replay's cursor fixes the messages
	apply         func(context.Context) (int, error) // nil once applied or closed
}

// Len returns the number of messages.
func (s *Selection) Len() int { return s.counts.Len }

// States returns how many messages were in each state. For a replay of several states on an engine from another
// module, it is empty.
func (s *Selection) States() map[string]int { return maps.Clone(s.counts.States) }

// Notes returns what a person should know before the action. [Operator.Apply] may append to them.
func (s *Selection) Notes() (notes []string) {
	if s.unpaused {
		notes = append(notes, fmt.Sprintf("%d of the messages are not paused by topic or type, so relays may send newer ones of their keys first, and older ones twice: "+
			"`outbox pause` prevents that", s.counts.Unpaused))
	}
	if s.counts.Delayed > 0 {
		notes = append(notes, fmt.Sprintf("%d of the messages will be scheduled again, for the original due time", s.counts.Delayed))
	}
	if s.counts.Undated > 0 {
		notes = append(notes, fmt.Sprintf("%d of the messages may go out early: an older release discarded them while scheduled, "+
			"so their due time is unknown and a replay sends them now", s.counts.Undated))
	}
	if s.displaced {
		notes = append(notes, "the messages follow newer ones of their keys, because this user may not park messages: "+
			"apply `outbox schema --grants` again before the next undo")
	}
	return notes
}

// Close frees the selection. It may be called more than once.
func (s *Selection) Close() error {
	s.apply = nil
	if s.set == nil {
		return nil
	}
	return s.set.Close()
}

// Apply changes the selected messages, each at most once, and records the action. It returns their number, even
// with an error. That is below [Selection.Len] if relays or other operators got to some first. A selection can be applied once.
func (p *Operator) Apply(ctx context.Context, s *Selection) (int, error) {
	if s == nil || s.o != p.o || s.apply == nil {
		return 0, fmt.Errorf("apply: %w", &InvalidError{Field: "selection", Reason: "is used, closed or from another outbox: select the messages again"})
	}
	apply := s.apply
	s.apply = nil
	return p.record(ctx, s.action, s.flags, func() (int, error) { return apply(ctx) })
}

// source returns the outbox as a source for one command.
func (o *Outbox) source() *selection.Source {
	return selection.New(o.engine, o.db, o.tables.Lanes)
}

// waitingSelection returns the selection of a requeue or a discard.
func (o *Outbox) waitingSelection(action string, f Filter, limit int, set *selection.Set, change func(context.Context, *selection.Set) (int, error)) *Selection {
	apply := func(ctx context.Context) (int, error) {
		n, err := change(ctx, set)
		if n > 0 {
			o.Wake() //nolint:contextcheck // the signal outlives the call
		}
		if failed, ok := errors.AsType[selection.ReadyError](err); ok {
			return n, o.wrap("discard ready messages", failed.Err)
		}
		return n, o.wrap(action, err)
	}
	return &Selection{o: o, action: action, flags: limited(f.ForParked().String(), limit), counts: set.Counts, set: set, apply: apply}
}

// A selector is SelectRequeue or SelectDiscard.
type selector func(ctx context.Context, f Filter, limit int) (*Selection, error)

// count selects messages and returns their number.
func (choose selector) count(ctx context.Context, f Filter, limit int) (int, error) {
	s, err := choose(ctx, f, max(limit, 0))
	if err != nil {
		return 0, err
	}
	return s.Len(), s.Close()
}

// change selects messages and changes them. A negative limit changes none.
func (choose selector) change(ctx context.Context, f Filter, limit int) (int, error) {
	s, err := choose(ctx, f, limit)
	if err != nil {
		return 0, err
	}
	defer s.Close() //nolint:errcheck // the result matters more than a temporary file
	return s.apply(ctx)
}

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
	edit, err := p.o.planEdit(ctx, e)
	if err != nil {
		return err
	}
	selection := fmt.Sprintf("--id %s (SHA-256 from %x to %x)", e.ID, sha256.Sum256(edit.Old.Payload), sha256.Sum256(edit.Payload))
	_, err = p.record(ctx, ActionEdit, selection, func() (int, error) {
		err := batchsize.Insist(ctx, p.o.engine.Dialect, func() error { return p.o.engine.Edit(ctx, p.o.db, edit) })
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
	_, err := o.planEdit(ctx, e)
	return err
}

// planEdit checks e against its message, and converts it for the engine.
func (o *Outbox) planEdit(ctx context.Context, e Edit) (*optional.Edit, error) {
	if !o.engine.Has.Builtin {
		return nil, o.wrap(ActionEdit, engine.ErrOutside)
	}
	dead, err := o.engine.Store.Parked(ctx, o.db, optional.DeadWithID(e.ID), 0, 2)
	switch {
	case err != nil:
		return nil, o.wrap(ActionEdit, err)
	case len(dead) == 0:
		return nil, fmt.Errorf("%s: %w, or does not exist: look up its state", ActionEdit, ErrNotDead)
	case len(dead) > 1:
		return nil, invalidEdit("id", "belongs to several dead messages: discard all but one, with a filter or a limit")
	}
	old := &dead[0]
	headers, err := editedHeaders(old)
	if err != nil {
		return nil, err
	}
	if err := o.checkNewPayload(e, old); err != nil {
		return nil, err
	}
	return &optional.Edit{Old: old, Headers: headers, Payload: e.Payload}, nil
}

// editedHeaders returns m's headers with one more edit counted. It refuses a message that no payload can repair.
func editedHeaders(m *Parked) (string, error) {
	var headers map[string]string
	err := json.Unmarshal([]byte(m.Headers), &headers)
	row := frozen.Decode(frozen.Stored{State: m.State, Type: m.Type, Headers: headers})
	switch {
	case IsErased(m.Headers):
		return "", invalidEdit("message", "was erased: discard it")
	case err != nil:
		return "", invalidEdit("message", "has headers that are not a JSON object of strings: discard it, and enqueue it again")
	case row.Loss:
		return "", invalidEdit("message", "is the notice of a loss: discard it")
	case row.Undecodable && !frozen.Redecodes(headers):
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
