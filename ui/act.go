package ui

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// action is something an operator can do to messages, or to a scope.
type action struct {
	// Word is the verb. Effect describes what happens to the messages.
	Word, Effect string
	Danger       bool
	past         string // the verb in the past tense
	// scoped is set if the action is a [change]. It then has only a Word and fields.
	scoped bool
	// fields and states list what its query may hold.
	fields, states []string
	choose         func(context.Context, *outbox.Outbox, choice) (*outbox.Selection, error)
	// ofDone is set if it takes done messages. Its form then has a page with the action's name.
	ofDone bool
}

var actions = map[string]action{
	outbox.ActionRequeue: {
		Word: "Requeue", past: "requeued",
		Effect: "The messages become due now, and dead ones start over with no failed attempts. They keep their order, ahead of newer messages of their key.",
		fields: filterFields("older", "all", "limit", "reorder"), states: states,
		choose: func(ctx context.Context, box *outbox.Outbox, c choice) (*outbox.Selection, error) {
			return box.SelectRequeueWith(ctx, c.filter, outbox.RequeueOptions{Limit: c.limit, Reorder: c.reorder})
		},
	},
	outbox.ActionDiscard: {
		Word: "Discard", past: "discarded",
		Effect: "The messages will not be delivered, unless a relay has already read them. Those they held back are released. " +
			"You can bring them back until the retention ends, but not ahead of what was delivered meanwhile.",
		Danger: true,
		fields: filterFields("older", "all", "limit"), states: append([]string{outbox.Ready}, states...),
		choose: func(ctx context.Context, box *outbox.Outbox, c choice) (*outbox.Selection, error) {
			return box.SelectDiscard(ctx, c.filter, c.limit)
		},
	},
	outbox.ActionReplay: {
		Word: "Replay", past: "replayed", ofDone: true,
		Effect: "The messages are delivered with the same ids, marked as a replay. Consumers skip those they have already handled. " +
			"To give a consumer messages that it lacks, use a catch-up instead.",
		fields: filterFields("since", "until", "all", "limit", "reorder"), states: []string{outbox.Published, outbox.Discarded, outbox.Expired},
		choose: func(ctx context.Context, box *outbox.Outbox, c choice) (*outbox.Selection, error) {
			return box.SelectReplay(ctx, c.filter, outbox.ReplayOptions{Limit: c.limit, Reorder: c.reorder})
		},
	},
	outbox.ActionUndo: {
		Word: "Undo", past: "recovered", ofDone: true,
		Effect: "Each message returns to its place in its key, ahead of newer ones that still wait. It keeps its id, and is marked as a replay.",
		fields: contentFields("since", "until", "all", "limit", "reorder"),
		choose: func(ctx context.Context, box *outbox.Outbox, c choice) (*outbox.Selection, error) {
			return box.SelectUndo(ctx, c.filter, outbox.UndoOptions{Limit: c.limit, Reorder: c.reorder})
		},
	},
	outbox.ActionEdit:   {}, // see editAction
	outbox.ActionPause:  {Word: "Pause", scoped: true, fields: scopeFields("for")},
	outbox.ActionResume: {Word: "Resume", scoped: true, fields: scopeFields("rate")},
	outbox.ActionPace:   {Word: "Pace", scoped: true, fields: scopeFields("rate", "off")},
	outbox.ActionExpire: {Word: "Expire", scoped: true, fields: scopeFields("after", "off")},
}

// A choice says which messages an action takes.
type choice struct {
	filter  outbox.Filter
	limit   int
	reorder bool
}

// buttonRow is the data of the buttons beside a dead, ready or recoverable message.
type buttonRow struct {
	Root     string
	ID       uuid.UUID
	State    string
	Erased   bool
	Recovery string
}

func buttonRowOf(root string, id [16]byte, state string, erased bool, recovery string) buttonRow {
	return buttonRow{root, id, state, erased, recovery}
}

// confirmData is the data of the confirmation page.
type confirmData struct {
	Name string
	action
	Count   int
	States  map[string]int
	Notes   []string
	Hints   []hint
	Command shell.Command
	Inexact bool // the command may come to select other messages
	Order   string
	Why     string
	Problem string
	Back    string
	Change  *change
	Edit    *draft
	// LeavesReady is set if a discard takes shelved messages, but not those that are about to be shelved.
	LeavesReady bool
}

// Title says what will be done.
func (d confirmData) Title() string {
	switch {
	case d.Change != nil:
		return d.Change.Title
	case d.Name == outbox.ActionUndo:
		return d.Word + " " + plural(d.Count, "discard")
	}
	return d.Word + " " + plural(d.Count, "message")
}

// MostWhy returns the greatest length of a reason.
func (confirmData) MostWhy() int { return dialect.MaxWhy }

// actionOf returns the action that r names. It fails if the page is read-only.
func (p *Page) actionOf(r *http.Request) (name string, a action, err error) {
	name = r.PathValue("action")
	a, ok := actions[name]
	switch {
	case !ok:
		return "", a, errNotFound
	case !p.auth.on():
		return "", a, errReadOnly
	}
	return name, a, nil
}

func (p *Page) confirm(w http.ResponseWriter, r *http.Request) error {
	name, a, err := p.actionOf(r)
	if err != nil {
		return err
	}
	// This request runs a count and adds a pending order, so other sites may not trigger it.
	if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return failure{http.StatusForbidden, "Another site asked for this", "Begin on this page."}
	}
	if name == outbox.ActionEdit { // it begins with a form
		return errNotFound
	}
	q, err := parseQuery(r.URL.RawQuery, a.fields)
	if err != nil {
		return err
	}
	data := confirmData{Name: name, action: a}
	if a.scoped {
		return p.confirmChange(w, r, q, data)
	}
	return p.confirmSelection(w, r, q, data)
}

// confirmSelection selects the messages that q names. The confirmed action changes no others.
func (p *Page) confirmSelection(w http.ResponseWriter, r *http.Request, q url.Values, data confirmData) error {
	s, err := searchOf(q, data.states)
	if err != nil {
		return err
	}
	if s.IsEmpty() {
		return failure{http.StatusBadRequest, "Nothing is selected", "Fill in at least one field, or select all."}
	}
	filter := s.Filter
	if !data.ofDone {
		filter = filter.ForParked()
	}
	reorder := ""
	if q.Has("reorder") {
		data.Danger = true
		data.Effect += " A message whose key has gone on arrives out of order, and may overwrite newer data."
		reorder = " --reorder"
	}
	selection, err := data.choose(r.Context(), p.box, choice{filter, s.limit, reorder != ""})
	if err != nil {
		return err
	}
	data.Count = selection.Len()
	data.States = selection.States()
	if n := data.States[outbox.Published]; n > 0 {
		delete(data.States, outbox.Published)
		data.States[p.doneWord(r.Context())] = n
	}
	data.Notes = selection.Notes()
	data.Hints = p.hints(data, s)
	data.LeavesReady = data.Name == outbox.ActionDiscard && s.Has(outbox.Shelved) && !s.Has(outbox.Ready)
	same, exact := selection.Filter()
	data.Command, data.Inexact = p.command(data.Name, same.String()+reorder, data.Count), !exact
	data.Back = p.origin(r, data.Name, s)
	if data.Count == 0 {
		_ = selection.Close() // it holds nothing
		p.render(w, r, http.StatusOK, "confirm", data.Word, data)
		return nil
	}
	p.ask(w, r, &order{shown: data, selection: selection})
	return nil
}

// listPage matches the path of a page whose buttons lead to an action, below the outbox's or the shop's.
var listPage = regexp.MustCompile(`^(parked(/\d+)?|find)$`)

// origin returns the page that an operator returns to from a confirmation.
func (p *Page) origin(r *http.Request, action string, s search) string {
	if from, err := url.Parse(r.Referer()); err == nil {
		for _, root := range []string{p.path, p.shop} {
			if page, ok := strings.CutPrefix(from.EscapedPath(), root); ok && root != "" && listPage.MatchString(page) {
				return from.RequestURI()
			}
		}
	}
	switch {
	case actions[action].ofDone:
		return p.path + action + "?" + string(encoded(s.Form(action).values))
	case s.Has(outbox.Ready): // the list of parked messages has no such state
		return p.path + "find?" + string(encoded(url.Values{"id": s.fields["id"]}))
	}
	return p.path + "parked?" + string(s.Encode())
}
