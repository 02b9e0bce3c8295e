package ui

import (
	"cmp"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// shopRows is the number of outboxes on one page.
const shopRows = 50

// shopData is a page of the list of outboxes.
type shopData struct {
	// Name and State filter the list. Sum and Tally are filtered only by Name.
	Name, State string
	Sum         outbox.Stats
	Oldest      time.Duration
	Tally       []stateCount
	Limit       int64 // the lowest limit at which any count stopped
	// Matching counts the rows on all pages. Unread counts the outboxes that are missing from Sum.
	Matching, Unread int
	Unserved         int // the outboxes without a relay
	Rows             []shopRow
	After, Next      int
	At               time.Time // the time of the oldest reading
}

type stateCount struct {
	State string
	Count int
}

type shopRow struct {
	Name, Engine, Root string
	Place              shell.Place
	reading
}

// Product returns the server's name and version without details of its build, or else the engine.
func (r shopRow) Product() string {
	if i := strings.IndexAny(r.Server, "(-"); i > 0 {
		return strings.TrimSpace(r.Server[:i])
	}
	return cmp.Or(r.Server, r.Engine)
}

// AlsoPaused reports whether the outbox has a pause that a worse state hides.
func (r shopRow) AlsoPaused() bool { return r.Controls.Paused() && r.State() != statusreport.Paused }

// Late reports whether a message has waited too long.
func (r shopRow) Late() bool { return r.Age() > statusreport.TooOld }

// Notes returns the lines below the outbox's figures, worst first.
func (r shopRow) Notes() (notes []template.HTML) {
	advise := func(text string) { notes = append(notes, advice(r.Place, text)) }
	label := "Problem: "
	if r.State() == statusreport.Moved {
		label = ""
	}
	for _, problem := range r.Problems {
		advise(label + problem)
	}
	c := r.Consumer
	if c.Stall != "" {
		advise("Stalled: " + c.Stall)
	}
	if len(c.Losses) > 0 {
		advise("Lost: " + c.Losses[0].Brief(r.Place))
	}
	risks := r.Subscribers.Risks(r.Place)
	for _, risk := range risks[:min(len(risks), mostRisks)] {
		advise(riskText(risk))
	}
	if more := len(risks) - mostRisks; more > 0 {
		notes = append(notes, plain("And "+plural(more, "more subscriber")+" at risk"))
	}
	if c.Notices() != "" {
		advise("Scheduled " + c.Notices())
	}
	if r.Late() {
		_, waits := r.Controls.Unexplained(r.Stats, r.Waits)
		advise(late(waits, c).Text)
	}
	if c.Exists() {
		notes = append(notes, plain("Receives as "+c.Summary()))
	}
	if summary := r.Subscribers.Summary(); summary != "" {
		notes = append(notes, plain("Read by "+summary))
	}
	if r.Reason != "" {
		notes = append(notes, plain("Top reason: "+r.Reason))
	}
	for _, note := range r.controlNotes() {
		notes = append(notes, plain(note))
	}
	for _, warning := range slices.Concat(r.Controls.Warnings(), r.Subscribers.Warnings(), r.Warnings) {
		advise("Warning: " + warning)
	}
	return notes
}

// The list names this many controls of an outbox, and subscribers at risk.
const mostControls, mostRisks = 3, 3

// controlNotes describes the outbox's first few controls, pauses first.
func (r shopRow) controlNotes() (notes []string) {
	rows := controlRows(r.Controls.List)
	for _, c := range rows[:min(len(rows), mostControls)] {
		notes = append(notes, "Control of "+c.Name()+": "+statusreport.Effect(c.Control))
	}
	if more := len(rows) - len(notes); more > 0 {
		notes = append(notes, "And "+plural(more, "more control"))
	}
	if r.Shelved > 0 {
		notes = append(notes, "Shelved messages: "+count(r.Shelved, r.Limit))
	}
	return notes
}

func (s *Shop) overview(w http.ResponseWriter, r *http.Request) {
	q, err := queryOf(r, "name", "state", "after")
	if len(q["state"]) > 1 {
		err = unreadable("state", "Give one at a time.")
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	after, err := place(q.Get("after"))
	if err != nil {
		s.fail(w, r, err)
		return
	}
	members := s.members(r.Context())
	s.refresh(r.Context(), members)
	data := shopData{Name: strings.TrimSpace(q.Get("name")), State: q.Get("state"), Limit: CountLimit, At: time.Now()}
	counts := make(map[string]int)
	var rows []shopRow
	for _, m := range members {
		row := shopRow{m.Name, m.Engine, m.Root, m.place(), m.reading()}
		if !strings.Contains(strings.ToLower(m.Name+" "+m.Engine+" "+row.Product()), strings.ToLower(data.Name)) {
			continue
		}
		data.add(row.reading)
		counts[row.State()]++
		if row.AlsoPaused() {
			counts[statusreport.Paused]++
		}
		if data.State == "" || data.State == row.State() || data.State == statusreport.Paused && row.AlsoPaused() {
			rows = append(rows, row)
		}
	}
	for _, state := range statusreport.States {
		if counts[state] > 0 {
			data.Tally = append(data.Tally, stateCount{state, counts[state]})
		}
	}
	slices.SortFunc(rows, func(a, b shopRow) int {
		return cmp.Or(statusreport.Compare(a.Condition, b.Condition), unservedFirst(a, b), strings.Compare(a.Name, b.Name))
	})
	data.Matching, data.After = len(rows), int(min(after, int64(len(rows))))
	data.Rows = rows[data.After:]
	if len(data.Rows) > shopRows {
		data.Rows, data.Next = data.Rows[:shopRows], data.After+shopRows
	}
	s.render(w, r, http.StatusOK, "shop", "All outboxes", data)
}

func unservedFirst(a, b shopRow) int {
	switch {
	case a.Unserved() == b.Unserved():
		return 0
	case a.Unserved():
		return -1
	}
	return 1
}

// add adds a reading to the sums.
func (d *shopData) add(r reading) {
	d.Sum.Ready += r.Ready
	d.Sum.Scheduled += r.Scheduled
	d.Sum.Retry += r.Retry
	d.Sum.Shelved += r.Shelved
	d.Sum.Held += r.Held
	d.Sum.Dead += r.Dead
	d.Sum.BlockedKeys += r.BlockedKeys
	d.Oldest = max(d.Oldest, r.Oldest)
	if r.Unserved() {
		d.Unserved++
	}
	if r.Err != nil {
		d.Unread++
	} else {
		d.Limit = min(d.Limit, r.Limit)
	}
	if r.at.Before(d.At) {
		d.At = r.at
	}
}
