package ui

import (
	"cmp"
	"context"
	"encoding/json"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/text"
)

// Limits for the list of parked messages.
const (
	defaultRows = 25
	// maxReasons is how many parked messages the summary of reasons covers.
	maxReasons   = 1000
	shownReasons = 8
)

// states lists the states of parked messages, worst first.
var states = []string{outbox.Dead, outbox.Retry, outbox.Shelved, outbox.Held, outbox.Scheduled}

// search holds the fields of the search form.
type search struct {
	States               []string
	ID, Key, Topic, Type string
	EmptyKey             bool
	Since, Until, AtMost string
	Older                string
	All                  bool
	filter               outbox.Filter
	limit                int
}

// searchOf parses a query. It accepts the states of parked messages, and those in also.
func searchOf(q url.Values, also ...string) (search, error) {
	s := search{
		States: q["state"], ID: strings.TrimSpace(q.Get("id")), Key: q.Get("key"), Topic: q.Get("topic"), Type: q.Get("type"),
		EmptyKey: q.Get("emptykey") != "", Since: strings.TrimSpace(q.Get("since")), Until: strings.TrimSpace(q.Get("until")),
		AtMost: strings.TrimSpace(q.Get("limit")), All: q.Get("all") != "", Older: strings.TrimSpace(q.Get("older")),
	}
	s.filter = outbox.Filter{Key: s.Key, EmptyKey: s.EmptyKey && s.Key == "", Topic: s.Topic, Type: s.Type, States: s.States, All: s.All}
	err := checkTexts(q, "key", "topic", "type")
	if err != nil {
		return s, err
	}
	for _, text := range strings.FieldsFunc(s.ID, func(r rune) bool { return r == ' ' || r == ',' || r == '\n' || r == '\t' || r == '\r' }) {
		id, err := uuid.Parse(text)
		if err != nil || len(text) != 36 {
			return s, unreadable("id", "Give a UUID, for example 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11.")
		}
		s.filter.IDs = append(s.filter.IDs, id)
	}
	for _, state := range s.States {
		if !slices.Contains(states, state) && !slices.Contains(also, state) {
			return s, unreadable("state", "Use scheduled, retry, shelved, held or dead.")
		}
	}
	for _, f := range []struct {
		name, text string
		into       *time.Duration
	}{{"beginning", s.Since, &s.filter.Since}, {"end", s.Until, &s.filter.Until}, {"age", s.Older, &s.filter.OlderThan}} {
		if *f.into, err = durationOf(f.name, f.text); err != nil {
			return s, err
		}
	}
	if s.filter.Since > 0 && s.filter.Until >= s.filter.Since {
		return s, unreadable("time", "The beginning is not before the end, so nothing could match: the larger age is the earlier one.")
	}
	if s.AtMost != "" {
		n, err := strconv.Atoi(s.AtMost)
		if err != nil || n < 1 {
			return s, unreadable("limit", "Give a number above 0, or nothing for all.")
		}
		s.limit = n
	}
	return s, nil
}

// unreadable returns the error for a field of a form.
func unreadable(field, advice string) error {
	return failure{http.StatusBadRequest, "The " + field + " cannot be read", advice}
}

// checkTexts refuses fields that no message can have.
func checkTexts(q url.Values, fields ...string) error {
	for _, f := range fields {
		if text := q.Get(f); !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			return unreadable(f, "It has characters that Enqueue does not allow. Select by another field.")
		}
	}
	return nil
}

// durationOf parses a field that holds a duration above 0. An empty field gives 0.
func durationOf(field, text string) (time.Duration, error) {
	if text = strings.ReplaceAll(text, " ", ""); text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, unreadable(field, "Give a time above 0 in hours, minutes or seconds, for example 2h30m.")
	}
	return d, nil
}

// Has reports whether a state is selected.
func (s search) Has(state string) bool { return slices.Contains(s.States, state) }

// Narrow reports whether the search excludes any message.
func (s search) Narrow() bool { return len(s.States) > 0 || s.ofContent() }

// ofContent reports whether the search filters by id, key, topic, type or age.
func (s search) ofContent() bool {
	return len(s.filter.IDs) > 0 || s.Key != "" || s.EmptyKey || s.Topic != "" || s.Type != "" || s.Older != ""
}

func (s search) query() url.Values {
	q := url.Values{}
	for _, state := range s.States {
		q.Add("state", state)
	}
	for name, value := range map[string]string{"id": s.ID, "key": s.Key, "topic": s.Topic, "type": s.Type, "older": s.Older} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if s.filter.EmptyKey {
		q.Set("emptykey", "1")
	}
	return q
}

// Encode returns the search as a query string.
func (s search) Encode() template.URL { return encoded(s.query()) }

// encoded returns q in a form that templates do not escape again.
func encoded(q url.Values) template.URL { return template.URL(q.Encode()) } //nolint:gosec // Encode escapes all special characters

// After returns the query for the page after m.
func (s search) After(m *outbox.Parked) template.URL {
	q := s.query()
	q.Set("in", m.State)
	q.Set("after", strconv.FormatInt(m.Pos, 10))
	return encoded(q)
}

// ForAction returns the query for an action. An empty search explicitly selects all.
func (s search) ForAction() template.URL {
	q := s.query()
	if !s.Narrow() {
		q.Set("all", "1")
	}
	return encoded(q)
}

// parkedData is a page of parked messages.
type parkedData struct {
	Search    search
	AllStates []string
	Messages  []outbox.Parked
	After     int64
	Next      *outbox.Parked // the last message, if more follow
	Reasons   []reasonRow
	Sampled   int // how many messages the reasons cover
	// Elsewhere holds the states of the requested ids, if none of them is parked.
	Elsewhere []placed
}

// placed is one state of a message.
type placed struct {
	ID uuid.UUID
	outbox.Standing
	Erased bool
}

// maxSought is the maximum number of ids that the method elsewhere looks up.
const maxSought = 20

// elsewhere looks for messages that are not parked.
func (p *Page) elsewhere(ctx context.Context, ids []uuid.UUID) (list []placed, err error) {
	for _, id := range ids[:min(len(ids), maxSought)] {
		found, err := p.box.Find(ctx, id)
		if err != nil {
			return nil, err
		}
		for _, f := range found {
			list = append(list, placed{ID: id, Standing: f})
		}
	}
	p.nameOutcomes(ctx, list)
	return list, nil
}

// reasonRow counts the messages whose reasons differ only in numbers.
type reasonRow struct {
	Count                int
	State, Topic, Reason string
}

// Query returns the search for the row's messages. A retry's row may include shelved ones; see [Page.viewReasons].
func (r reasonRow) Query() template.URL {
	q := url.Values{"state": {r.State}, "topic": {r.Topic}}
	if r.State == outbox.Retry {
		q.Add("state", outbox.Shelved)
	}
	return encoded(q)
}

// viewReasons returns the reasons of the newest parked messages. The engine calls shelved messages retries. One that
// has failed before keeps its reason, so it is known as shelved only if there are no true retries.
func (p *Page) viewReasons(ctx context.Context) ([]dialect.ParkedReason, error) {
	all, err := p.viewer.ViewReasons(ctx, p.box.DB(), maxReasons)
	if err != nil {
		return nil, err
	}
	some, err := p.box.Store().Stats(ctx, p.box.DB(), 1)
	for i, a := range all {
		if a.State == outbox.Retry && (a.Reason == control.ShelfReason || some.Retry == 0 && some.Shelved > 0) {
			all[i].State = outbox.Shelved
		}
	}
	return all, err
}

func (p *Page) parked(w http.ResponseWriter, r *http.Request) error {
	s, err := searchOf(r.URL.Query())
	if err != nil {
		return err
	}
	after, err := place(r.URL.Query().Get("after"))
	if err != nil {
		return err
	}
	in := slices.Index(states, cmp.Or(r.URL.Query().Get("in"), states[0]))
	if in < 0 {
		return errPosition
	}
	list, err := p.worstFirst(r.Context(), s.filter, states[in:], after, defaultRows+1) // an extra row reveals a next page
	if err != nil {
		return err
	}
	data := parkedData{Search: s, AllStates: states, Messages: list, After: after}
	if len(list) > defaultRows {
		data.Messages = list[:defaultRows]
		data.Next = &data.Messages[defaultRows-1]
	}
	if p.viewer != nil && len(list) == 0 && after == 0 {
		if data.Elsewhere, err = p.elsewhere(r.Context(), s.filter.IDs); err != nil {
			return err
		}
	}
	if p.viewer != nil && after == 0 && !s.ofContent() {
		all, err := p.viewReasons(r.Context())
		if err != nil {
			return err
		}
		data.Sampled = len(all)
		data.Reasons = reasons(slices.DeleteFunc(all, func(a dialect.ParkedReason) bool { return len(s.States) > 0 && !s.Has(a.State) }))
	}
	p.render(w, r, http.StatusOK, "parked", "Parked messages", data)
	return nil
}

// worstFirst lists parked messages state by state, in the given order. In the first state, it
// starts behind the position after.
func (p *Page) worstFirst(ctx context.Context, f outbox.Filter, order []string, after int64, limit int) (list []outbox.Parked, _ error) {
	wanted := f.States
	for _, state := range order {
		if len(list) < limit && (len(wanted) == 0 || slices.Contains(wanted, state)) {
			f.States = []string{state}
			more, err := p.box.Parked(ctx, f, after, limit-len(list))
			if err != nil {
				return nil, err
			}
			list = append(list, more...)
		}
		after = 0
	}
	return list, nil
}

// reasons groups reasons that differ only in numbers, by state and then most frequent first.
func reasons(all []dialect.ParkedReason) []reasonRow {
	byKind := make(map[dialect.ParkedReason]int)
	var rows []reasonRow
	for _, a := range all {
		if a.Reason == "" {
			continue
		}
		kind := dialect.ParkedReason{State: a.State, Topic: a.Topic, Reason: withoutNumbers(a.Reason)}
		at, ok := byKind[kind]
		if !ok {
			at = len(rows)
			byKind[kind] = at
			rows = append(rows, reasonRow{State: a.State, Topic: a.Topic, Reason: a.Reason})
		}
		rows[at].Count++
	}
	slices.SortStableFunc(rows, func(a, b reasonRow) int {
		return cmp.Or(slices.Index(states, a.State)-slices.Index(states, b.State), b.Count-a.Count)
	})
	return rows[:min(len(rows), shownReasons)]
}

// withoutNumbers replaces each word of s that contains a digit with #. That covers the
// hexadecimal parts of ids.
func withoutNumbers(s string) string {
	word := func(r rune) bool {
		return r < '0' || r > '9' && r < 'A' || r > 'Z' && r < 'a' || r > 'z'
	}
	var b strings.Builder
	for s != "" {
		end := strings.IndexFunc(s, word)
		switch {
		case end == 0:
			b.WriteByte(s[0])
			s = s[1:]
			continue
		case end < 0:
			end = len(s)
		}
		if strings.ContainsAny(s[:end], "0123456789") {
			b.WriteByte('#')
		} else {
			b.WriteString(s[:end])
		}
		s = s[end:]
	}
	return b.String()
}

var errPosition = failure{http.StatusBadRequest, "The page position cannot be read", "Begin at the first page."}

// place parses a position.
func place(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return 0, errPosition
	}
	return n, nil
}

// messageData is one message in full.
type messageData struct {
	outbox.Parked
	Headers [][2]string
	// Odd holds the headers if they are not a JSON object of strings.
	Odd     string
	Payload payload
	Erased  bool
	// Requeueable reports whether a requeue would change the message.
	Requeueable bool
	KeyQuery    template.URL
}

func (p *Page) message(w http.ResponseWriter, r *http.Request) error {
	pos, err := place(r.PathValue("pos"))
	if err != nil || pos == 0 {
		return errNotFound
	}
	list, err := p.box.Parked(r.Context(), outbox.Filter{}, pos-1, 1)
	if err != nil {
		return err
	}
	if len(list) == 0 || list[0].Pos != pos {
		return failure{http.StatusNotFound, "This message is not parked any more", "It has since been delivered, discarded or moved. Done messages can be replayed while they are kept."}
	}
	m := list[0]
	data := messageData{
		Parked: m, Payload: payloadOf(m.Payload, r.URL.Query().Get("payload") != ""),
		Requeueable: m.State == outbox.Dead || (m.State == outbox.Retry || m.State == outbox.Scheduled) && m.DueIn.V > 0,
	}
	if m.Key.Valid {
		s := search{Key: m.Key.V, filter: outbox.Filter{EmptyKey: m.Key.V == ""}}
		data.KeyQuery = s.Encode()
	}
	headers := make(map[string]string)
	if data.Erased = outbox.IsErased(m.Headers); data.Erased {
		data.Requeueable = false
	} else if err := json.Unmarshal([]byte(m.Headers), &headers); err != nil {
		data.Odd = text.Clip(m.Headers, 4096)
	}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		data.Headers = append(data.Headers, [2]string{name, headers[name]})
	}
	p.render(w, r, http.StatusOK, "message", "Parked message", data)
	return nil
}

func (p *Page) replay(w http.ResponseWriter, r *http.Request) error {
	if !p.auth.on() {
		return errReadOnly
	}
	p.render(w, r, http.StatusOK, "replay", "Replay", nil)
	return nil
}

// auditData is a page of the audit.
type auditData struct {
	Actions []outbox.Audited
	Next    int64 // 0 for none
	Done    bool  // an action has just ended
	Kept    bool  // the engine keeps an audit
	First   bool
}

func (p *Page) audit(w http.ResponseWriter, r *http.Request) error {
	before, err := place(r.URL.Query().Get("before"))
	if err != nil {
		return err
	}
	data := auditData{Kept: p.box.Audits(), First: before == 0, Done: before == 0 && r.URL.Query().Has("done")}
	if data.Kept {
		if data.Actions, err = p.box.Audit(r.Context(), before, defaultRows+1); err != nil {
			return err
		}
	}
	if len(data.Actions) > defaultRows {
		data.Actions = data.Actions[:defaultRows]
		data.Next = data.Actions[defaultRows-1].Pos
	}
	p.render(w, r, http.StatusOK, "audit", "Audit", data)
	return nil
}
