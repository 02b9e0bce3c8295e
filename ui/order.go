package ui

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/detach"
)

const (
	// maxForm limits the size of a form, which holds a percent-encoded reason and the name of an order.
	maxForm = 16 << 10
	// showProgressAfter is how long a confirmation's answer waits for the action's end.
	showProgressAfter = 2 * time.Second
)

var errNoOrder = failure{
	http.StatusConflict, "There is nothing to confirm", "The action has expired or has made room for newer ones, or the program was restarted. Check the audit, then start again.",
}

// act confirms an order. It carries the order out, unless an earlier request does.
func (p *Page) act(w http.ResponseWriter, r *http.Request) error {
	if _, _, err := p.actionOf(r); err != nil {
		return err
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if err := r.ParseForm(); err != nil {
		return failure{http.StatusBadRequest, "The form cannot be read", "Begin again, with a shorter reason."}
	}
	t := p.ticket(r, r.PostForm.Get("order"))
	why := strings.TrimSpace(strings.ReplaceAll(r.PostForm.Get("why"), "\r\n", "\n"))
	if o, ok := p.pending.find(p, t); ok && o.stage == asked && problemOf(why) != "" {
		o.shown.Why, o.shown.Problem = why, problemOf(why)
		p.render(w, r, http.StatusUnprocessableEntity, "confirm", o.shown.Word, o.shown)
		return nil
	}
	operator, err := p.box.As(t.who, why)
	if err != nil {
		return err
	}
	ctx, stop := detach.Context(r.Context())
	defer stop()
	o, ok := p.pending.confirm(p, t, why, stop)
	if !ok {
		return errNoOrder
	}
	// The action runs in this call, even after the answer, so that a server's graceful shutdown waits for it.
	answer := sync.OnceFunc(func() {
		w.Header().Set("Connection", "close") // or the browser's next request would wait for this one
		w.Header().Set("Content-Length", "0")
		http.Redirect(w, r, o.ticket.path(), http.StatusSeeOther) //nolint:gosec // the page has made this path
		_ = http.NewResponseController(w).Flush()                 // without that, the answer only comes later
	})
	defer answer()
	if o.stage == asked {
		defer time.AfterFunc(showProgressAfter, answer).Stop()
		outcome := result{err: errors.New("the program has panicked")}
		defer func() { p.pending.end(p, t, outcome) }()
		outcome = p.carryOut(ctx, operator, &o)
	}
	return nil
}

// problemOf says what is wrong with a reason, if anything.
func problemOf(why string) string {
	switch {
	case why == "":
		return "Say why: the reason is kept in the audit."
	case len(why) > dialect.MaxWhy:
		return "The reason has " + plural(len(why), "byte") + ": shorten it to " + grouped(dialect.MaxWhy) + "."
	}
	return ""
}

// result is how an order has ended.
type result struct {
	changed int
	notes   []string // those that are new since the confirmation
	stopped bool
	err     error
}

func (p *Page) carryOut(ctx context.Context, operator *outbox.Operator, o *order) (r result) {
	if o.shown.Change != nil {
		r.err = p.apply(ctx, operator, o.shown.Change)
	} else {
		r.changed, r.err = operator.Apply(ctx, o.selection)
		r.notes = slices.DeleteFunc(o.selection.Notes(), func(note string) bool { return slices.Contains(o.shown.Notes, note) })
	}
	r.stopped = ctx.Err() != nil
	p.log.InfoContext(ctx, "ui: "+o.shown.Name, "who", o.ticket.who, "messages", r.changed, "failed", r.err != nil)
	return r
}

// stop interrupts a running order.
func (p *Page) stop(w http.ResponseWriter, r *http.Request) error {
	o, ok := p.pending.find(p, p.ticket(r, r.PathValue("order")))
	if !ok {
		return errNoOrder
	}
	if o.stage == running {
		o.stop()
	}
	http.Redirect(w, r, o.ticket.path(), http.StatusSeeOther)
	return nil
}

// resultData is the progress or the result of an order.
type resultData struct {
	confirmData
	Confirmed time.Time
	Running   bool
	Changed   int
}

// Summary says how many messages were changed.
func (d resultData) Summary() string {
	if d.Changed == d.Count {
		return d.past + " " + plural(d.Count, "message")
	}
	return d.past + " " + grouped(int64(d.Changed)) + " of " + plural(d.Count, "message")
}

// showOrder shows an order's question, its progress or its result.
func (p *Page) showOrder(w http.ResponseWriter, r *http.Request) error {
	o, ok := p.pending.find(p, p.ticket(r, r.PathValue("order")))
	if !ok {
		return errNoOrder
	}
	data, err := resultData{confirmData: o.shown, Confirmed: o.confirmed, Changed: o.result.changed}, o.result.err
	data.Notes = o.result.notes
	switch {
	case o.stage == asked:
		p.render(w, r, http.StatusOK, "confirm", o.shown.Word, o.shown)
		return nil
	case o.stage == running:
		w.Header().Set("Refresh", "2")
		data.Running = true
		if o.selection != nil {
			data.Changed = o.selection.Changed()
		}
	case err != nil && data.Edit != nil:
		p.showDraft(w, r, *data.Edit, err)
		return nil
	case err != nil:
		return failureOfOrder(data, o.result)
	case data.Changed < data.Count:
		data.Notes = append(slices.Clip(data.Notes), "the other messages had changed since the count")
	}
	p.render(w, r, http.StatusOK, "result", data.Word, data)
	return nil
}

// failureOfOrder returns the error page of an order that has failed.
func failureOfOrder(data resultData, r result) error {
	before := ""
	if data.Change == nil {
		before = "It " + data.past + " at least " + grouped(int64(r.changed)) + " of " + plural(data.Count, "message") + ". "
	}
	switch {
	case errors.Is(r.err, outbox.ErrInvalid) && r.changed == 0, errors.Is(r.err, errNotSet):
		return r.err
	case r.stopped:
		return failure{http.StatusConflict, "The action was stopped", before + "The audit has its entry."}
	}
	return failure{http.StatusServiceUnavailable, "The action failed", before + r.err.Error()}
}
