package ui

import (
	"html/template"
	"net/http"
	"net/url"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// controlRow is a scope in the table of controls.
type controlRow struct {
	outbox.Control
	Began, Ends time.Time // of the pause
}

// controlRows returns the paused scopes, and then the others.
func controlRows(list []outbox.Control) (rows []controlRow) {
	now := time.Now()
	for _, paused := range []bool{true, false} {
		for _, c := range list {
			if c.Paused == paused {
				rows = append(rows, controlRow{c, now.Add(-c.Since), now.Add(c.Left)})
			}
		}
	}
	return rows
}

// Name names the scope.
func (c controlRow) Name() string { return nameOf(c.Scope) }

// nameOf names a scope. It escapes nothing, because the page has its own marks.
func nameOf(scope outbox.Scope) string {
	return statusreport.NameWith(scope, func(s string) string { return `"` + s + `"` })
}

// Pace formats the rate.
func (c controlRow) Pace() string { return statusreport.Rate(c.Rate) }

// Fields returns the form fields that select the scope.
func (c controlRow) Fields() url.Values {
	q := url.Values{}
	for name, value := range map[string]string{"topic": c.Topic, "type": c.Type, "destination": c.Destination} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if len(q) == 0 {
		q.Set("all", "1")
	}
	return q
}

// Query returns the fields as a query string.
func (c controlRow) Query() template.URL { return encoded(c.Fields()) }

// controlsData is the data of the table of controls, and of their page.
type controlsData struct {
	Rows []controlRow
	// Pending names the relays that have yet to confirm the last change.
	Pending  string
	Warnings []string
}

// controlsOf prepares c for a template.
func (p *Page) controlsOf(c statusreport.Controls) controlsData {
	d := controlsData{Rows: controlRows(c.List), Warnings: c.Warnings()}
	if len(c.Pending) > 0 {
		d.Pending = statusreport.Relays(c.Pending)
	}
	return d
}

// controls shows the forms. It counts nothing, so that an operator can pause even if counts are too slow.
func (p *Page) controls(w http.ResponseWriter, r *http.Request) error {
	if !p.auth.on() {
		return errReadOnly
	}
	c, err := statusreport.ReadControls(r.Context(), p.box, outbox.Stats{}, nil)
	if err != nil {
		return err
	}
	p.render(w, r, http.StatusOK, "controls", "Controls", p.controlsOf(c))
	return nil
}
