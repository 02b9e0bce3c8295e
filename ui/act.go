package ui

import (
	"context"
	"errors"
	"html/template"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/shell"
)

// action is something an operator can do to messages, or to a scope.
type action struct {
	// Word is the verb. Effect describes what happens to the messages.
	Word, Effect string
	Danger       bool
	past         string // the verb in the past tense
	// done is set if the action applies to done messages.
	done bool
	// scoped is set if the action is a [change]. It then has only a Word.
	scoped bool
	// also lists the states that it accepts besides those of parked messages.
	also  []string
	count func(*outbox.Outbox, context.Context, outbox.Filter, int) (int, error)
	do    func(*outbox.Operator, context.Context, outbox.Filter, int) (int, error)
}

var actions = map[string]action{
	outbox.ActionRequeue: {
		Word: "Requeue", past: "requeued",
		Effect: "The messages become due now, and dead ones start over with no failed attempts. They keep their order, ahead of newer messages of their key.",
		count:  (*outbox.Outbox).Requeueable, do: (*outbox.Operator).Requeue,
	},
	outbox.ActionDiscard: {
		Word: "Discard", past: "discarded",
		Effect: "The messages will not be published, unless a relay has already read them. Those they held back are released. You can replay them until the retention ends.",
		Danger: true, also: []string{outbox.Ready},
		count: (*outbox.Outbox).Discardable, do: (*outbox.Operator).Discard,
	},
	outbox.ActionReplay: {
		Word: "Replay", past: "replayed",
		Effect: "The messages are published again with the same ids, oldest first, marked as a replay. Consumers skip those they have already handled.",
		done:   true, also: []string{outbox.Expired},
		count: (*outbox.Outbox).Replayable, do: (*outbox.Operator).Replay,
	},
	outbox.ActionPause:  {Word: "Pause", scoped: true},
	outbox.ActionResume: {Word: "Resume", scoped: true},
	outbox.ActionPace:   {Word: "Pace", scoped: true},
	outbox.ActionExpire: {Word: "Expire", scoped: true},
}

// buttonRow is the data of the buttons beside a dead, ready or expired message.
type buttonRow struct {
	Root   string
	ID     uuid.UUID
	State  string
	Erased bool
}

func buttonRowOf(root string, id [16]byte, state string, erased bool) buttonRow {
	return buttonRow{root, id, state, erased}
}

// confirmData is the data of the confirmation page.
type confirmData struct {
	Name string
	action
	Count   int
	AtLeast bool // the count stopped at its limit, so more may match
	AtMost  int  // the most messages to change; 0 for all that match
	Command string
	Order   string
	Why     string
	MostWhy int
	Problem string
	Back    template.URL
	Change  *change
}

// confirmation returns the page that asks to confirm a pending order.
func (p *Page) confirmation(a action, o order, token string) confirmData {
	data := confirmData{Name: o.action, action: a, Order: token, MostWhy: dialect.MaxWhy, Back: template.URL(p.path)} //nolint:gosec // a plain path
	if c := o.change; c != nil {
		data.Change, data.Command, data.Back = c, p.command(o.action, c.scope.String()+c.flags, 0), data.Back+"controls"
		data.Danger = !c.lifts() && (c.action == outbox.ActionExpire || c.scope == outbox.Scope{})
		return data
	}
	data.Count, data.AtMost, data.Command = o.limit, o.limit, p.command(o.action, o.filter.String(), o.limit)
	if o.limit == 0 {
		data.Count, data.AtLeast = ConfirmLimit, true
	}
	return data
}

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
	if a.scoped {
		return p.confirmChange(w, r, name, a)
	}
	s, err := searchOf(r.URL.Query(), a.also...)
	if err != nil {
		return err
	}
	if a.done {
		if slices.ContainsFunc(states, s.Has) {
			return failure{http.StatusBadRequest, "A replay applies to published or expired messages", "They are not parked, so leave the state out, or choose expired."}
		}
	} else {
		s.filter.Since, s.filter.Until = 0, 0
		s.filter = s.filter.ForParked()
	}
	if s.filter.IsEmpty() {
		return failure{http.StatusBadRequest, "Nothing is selected", "Fill in at least one field, or select all."}
	}
	bound := ConfirmLimit
	if s.limit > 0 {
		bound = min(bound, s.limit)
	}
	n, resume, err := p.count(r.Context(), a, s.filter, bound)
	if err != nil {
		return err
	}
	data := confirmData{
		Name: name, action: a, Count: n, AtLeast: n >= ConfirmLimit && s.limit != n, MostWhy: dialect.MaxWhy,
		Back: template.URL(p.path+"parked?") + s.Encode(), //nolint:gosec // a plain path
	}
	if a.done {
		data.Back = template.URL(p.path + "replay") //nolint:gosec // a plain path
	} else if s.Has(outbox.Ready) { // the list of parked messages has no such state
		data.Back = template.URL(p.path+"find?") + s.Encode() //nolint:gosec // a plain path
	}
	if n == 0 {
		p.render(w, r, http.StatusOK, "confirm", a.Word, data)
		return nil
	}
	// Change no more than was counted. If counting stopped early, use the requested limit.
	data.AtMost = n
	if data.AtLeast {
		data.AtMost = s.limit
	}
	data.Order = p.pending.add(order{who: whoOf(r), action: name, filter: s.filter, limit: data.AtMost, resume: resume})
	data.Command = p.command(name, s.filter.String(), data.AtMost)
	p.render(w, r, http.StatusOK, "confirm", a.Word, data)
	return nil
}

// count returns how many messages an action would change. For a replay, resume is a position that
// fixes the time bounds.
func (p *Page) count(ctx context.Context, a action, f outbox.Filter, most int) (n int, resume string, err error) {
	if !a.done {
		n, err = a.count(p.box, ctx, f, most)
		return n, "", err
	}
	n, err = p.box.ReplayWith(ctx, f, outbox.ReplayOptions{Limit: most, DryRun: true, Progress: func(_ int, place string) {
		if resume == "" {
			resume = place
		}
	}})
	return n, resume, err
}

// command returns the equivalent command line. It relies on OUTBOX_DSN, or in a shop on
// OUTBOX_CONFIG.
func (p *Page) command(name, flags string, limit int) string {
	text := "outbox " + name
	if p.shop != "" {
		text += " --outbox " + shell.Quote(p.name)
	} else {
		text += p.flags()
	}
	text += " " + flags
	if limit > 0 {
		text += " --limit " + strconv.Itoa(limit)
	}
	return text
}

// maxForm limits the size of a form, which holds a percent-encoded reason and the name of a pending action.
const maxForm = 16 << 10

var errNoOrder = failure{
	http.StatusConflict, "There is nothing to confirm", "The action has already run or has expired, or the program was restarted. Check the audit, then start again.",
}

func (p *Page) act(w http.ResponseWriter, r *http.Request) error {
	name, a, err := p.actionOf(r)
	if err != nil {
		return err
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if err := r.ParseForm(); err != nil {
		return failure{http.StatusBadRequest, "The form cannot be read", "Begin again, with a shorter reason."}
	}
	who, token := whoOf(r), r.PostForm.Get("order")
	why := strings.TrimSpace(strings.ReplaceAll(r.PostForm.Get("why"), "\r\n", "\n"))
	problem := ""
	switch {
	case why == "":
		problem = "Say why: the reason is kept in the audit."
	case len(why) > dialect.MaxWhy:
		problem = "The reason has " + plural(len(why), "byte") + ": shorten it to " + grouped(dialect.MaxWhy) + "."
	}
	if problem != "" {
		o, ok := p.pending.get(token, who, name)
		if !ok {
			return errNoOrder
		}
		data := p.confirmation(a, o, token)
		data.Why, data.Problem = why, problem
		p.render(w, r, http.StatusUnprocessableEntity, "confirm", a.Word, data)
		return nil
	}
	operator, err := p.box.As(who, why)
	if err != nil {
		return err
	}
	o, ok := p.pending.take(token, who, name)
	if !ok {
		return errNoOrder
	}
	if o.change != nil {
		return p.actOnScope(w, r, operator, o.change)
	}
	var n int
	if o.resume != "" {
		n, err = operator.ReplayWith(r.Context(), o.filter, outbox.ReplayOptions{Limit: o.limit, Resume: o.resume})
	} else {
		n, err = a.do(operator, r.Context(), o.filter, o.limit)
	}
	p.log.InfoContext(r.Context(), "ui: "+name, "who", who, "messages", n, "failed", err != nil)
	if err != nil {
		if errors.Is(err, outbox.ErrInvalid) {
			return err
		}
		return failure{http.StatusServiceUnavailable, "The action failed", plural(n, "message") + " " + a.past + " before: " + err.Error()}
	}
	http.Redirect(w, r, p.path+"audit?done", http.StatusSeeOther)
	return nil
}
