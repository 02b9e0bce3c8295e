package ui

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// Limits of a search.
const (
	// searchPatience is the timeout of a search in one outbox. It is long because the search reads all done messages.
	searchPatience = time.Minute
	// keyRows is how many messages are shown per outbox. A large shop uses keyRowsOfMany instead.
	keyRows, keyRowsOfMany = 200, 20
)

// findData is a search by ids or by key, and its result.
type findData struct {
	search
	Searched      int
	Found, Failed []findResult
	// Without lists the outboxes that have no match. It is set only for a small shop.
	Without []findResult
	// Lacking lists the first few consumers that have not received the ids. MoreLacking counts the others.
	Lacking     []findResult
	MoreLacking int
}

// findResult is what one outbox has found.
type findResult struct {
	Name, Engine, Root string
	Place              shell.Place
	matches
	Err error
}

// ListAll returns the command that lists all messages of a key.
func (r findResult) ListAll(key string) shell.Command {
	return r.Place.Command("find", "--key "+shell.Quote(key)+" --limit 0")
}

// matches holds the latest messages that a search found. Total counts all of them.
type matches struct {
	Places []placed
	Total  int
	// Consumer and Absent are set by a search for ids in a consumer's outbox.
	Consumer string
	Absent   []statusreport.Absence
}

// hasTrace reports whether the outbox holds a message, or has received one.
func (m matches) hasTrace() bool {
	return len(m.Places) > 0 || slices.ContainsFunc(m.Absent, func(a statusreport.Absence) bool { return a.State == statusreport.Received })
}

func findOf(r *http.Request) (findData, error) {
	q, err := queryOf(r, "id", "key", "emptykey", "header")
	if err != nil {
		return findData{}, err
	}
	s, err := searchOf(q, nil)
	d := findData{search: s}
	switch n := len(s.IDs); {
	case n > maxSought:
		err = failure{http.StatusBadRequest, "There are too many ids", fmt.Sprintf("Give at most %d at a time.", maxSought)}
	case q.Has("header"): // ignoring it would show other tenants' messages
		err = failure{http.StatusBadRequest, "A header does not apply here", "Search by a header under Parked or History."}
	case n > 0 && d.ByKey():
		err = failure{http.StatusBadRequest, "There is both a key and an id", "Search for one of them."}
	}
	return d, err
}

// ByKey reports whether the search names a key.
func (s search) ByKey() bool { return s.Key != "" || s.EmptyKey }

func (d *findData) timeout() time.Duration {
	if d.ByKey() {
		return searchPatience
	}
	return patience
}

// lookUp searches the outbox. It returns at most limit messages of a key.
func (p *Page) lookUp(ctx context.Context, s search, limit int) (matches, error) {
	if !s.ByKey() {
		receipts := statusreport.ReadReceipts(ctx, p.box, s.IDs)
		places, err := p.elsewhere(ctx, s.IDs)
		absent := receipts.Absent(func(id uuid.UUID) bool {
			return slices.ContainsFunc(places, func(p placed) bool { return p.ID == id })
		})
		return matches{places, len(places), receipts.Consumer, absent}, err
	}
	list, total, err := p.box.FindKey(ctx, s.Key, limit)
	if err != nil {
		return matches{}, err
	}
	found := matches{Total: total}
	for _, m := range list {
		found.Places = append(found.Places, placed{ID: m.ID, Standing: m.Standing, Erased: m.Erased})
	}
	p.nameOutcomes(ctx, found.Places)
	return found, p.markRecoverable(ctx, found.Places)
}

// add sorts the results into d. Producers come before consumers, and among each, outboxes with dead or held messages come first.
func (d *findData) add(results ...findResult) {
	var others []findResult
	for _, r := range results {
		switch {
		case r.Err != nil:
			d.Failed = append(d.Failed, r)
		case slices.ContainsFunc(r.Places, func(p placed) bool { return p.State == outbox.Dead || p.State == outbox.Held }):
			d.Found = append(d.Found, r)
		case r.hasTrace():
			others = append(others, r)
		case r.Consumer != "" && len(d.Lacking) < shopRows:
			d.Lacking = append(d.Lacking, r)
		case r.Consumer != "":
			d.MoreLacking++
		case len(results) <= shopRows:
			d.Without = append(d.Without, r)
		}
	}
	d.Found, d.Searched = append(d.Found, others...), len(results)-len(d.Failed)
	slices.SortStableFunc(d.Found, func(a, b findResult) int { return min(len(a.Consumer), 1) - min(len(b.Consumer), 1) })
}

// Listed returns the outboxes that have rows in the table.
func (d findData) Listed() []findResult { return slices.Concat(d.Found, d.Lacking) }

func (p *Page) find(w http.ResponseWriter, r *http.Request) error {
	data, err := findOf(r)
	if err != nil {
		return err
	}
	if data.Narrow() {
		found, err := statusreport.Within(r.Context(), data.timeout(), func(ctx context.Context) (matches, error) {
			return p.lookUp(ctx, data.search, keyRows)
		})
		if err != nil { // do not log the error, since a driver's error may quote the key
			return failure{http.StatusServiceUnavailable, "The search failed", err.Error()}
		}
		data.add(findResult{p.name, p.engine, p.path, p.place, found, nil})
	}
	p.render(w, r, http.StatusOK, "find", "Find messages", data)
	return nil
}

func (s *Shop) find(w http.ResponseWriter, r *http.Request) {
	data, err := findOf(r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	var members []*member
	if data.Narrow() {
		members = s.members(r.Context())
	}
	results, limit := make([]findResult, len(members)), keyRows
	if len(members) > shopRows {
		limit = keyRowsOfMany
	}
	lookUp := func(p *Page, ctx context.Context) (matches, error) { return p.lookUp(ctx, data.search, limit) }
	askAll(r.Context(), s, members, data.timeout(), lookUp, func(i int, found matches, err error) {
		results[i] = findResult{members[i].Name, members[i].Engine, members[i].Root, members[i].place(), found, err}
	})
	data.add(results...)
	s.render(w, r, http.StatusOK, "find", "Find messages", data)
}
