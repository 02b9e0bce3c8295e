package ui

import (
	"context"
	"html/template"
	"maps"
	"net/http"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/selection"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// historyData is a page of published messages. It has no payload and no header.
type historyData struct {
	search
	Options  outbox.FindOptions
	Messages []placed
	// Next is the query for the next page, if there is one.
	Next template.URL
	// Command lists the same messages with their content.
	Command shell.Command
}

func (p *Page) history(w http.ResponseWriter, r *http.Request) error {
	q, err := queryOf(r, "topic", "type", "header", "error", "failed", "since", "until", "enqueued-since", "after")
	if err != nil {
		return err
	}
	s, err := searchOf(q, nil)
	if err != nil {
		return err
	}
	opts := outbox.FindOptions{Failed: q.Has("failed"), After: q.Get("after"), Limit: defaultRows}
	now, err := selection.New(engine.Of(p.box), p.box.DB(), 0).Now(r.Context())
	if err != nil {
		return err
	}
	flags := publishedFlags(s.Filter, now, opts)
	ctx, cancel := context.WithTimeout(r.Context(), searchPatience)
	defer cancel()
	data, err := p.listPublished(ctx, s, opts)
	if ctx.Err() != nil {
		return failure{http.StatusServiceUnavailable, "The search took too long", "Give a shorter time, or run: " + p.command("find", flags, 0).String()}
	}
	if err != nil {
		return err
	}
	data.Command = p.command("find", flags+" --json --payload", 0)
	p.render(w, r, http.StatusOK, "history", "History", data)
	return nil
}

// publishedFlags returns the flags with which outbox find makes the same search, as of the database's time now.
func publishedFlags(f outbox.Filter, now time.Time, opts outbox.FindOptions) string {
	f = f.At(now)
	if f.DoneUntil.IsZero() {
		f.DoneUntil = now
	}
	f.States = []string{outbox.Published}
	if opts.Failed {
		return f.String() + " --failed"
	}
	return f.String()
}

func (p *Page) listPublished(ctx context.Context, s search, opts outbox.FindOptions) (historyData, error) {
	data := historyData{search: s, Options: opts}
	list, next, err := p.box.FindPublished(ctx, s.Filter, opts)
	for _, m := range list {
		data.Messages = append(data.Messages, placed{ID: m.ID, Standing: m.Standing})
	}
	p.nameOutcomes(ctx, data.Messages)
	if next != "" {
		q := maps.Clone(s.fields)
		q.Set("after", next)
		data.Next = encoded(q)
	}
	return data, err
}
