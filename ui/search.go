package ui

import (
	"html/template"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/timestamp"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// filterFields returns the fields that select messages in any state, and more.
func filterFields(more ...string) []string {
	return append([]string{"state"}, contentFields(more...)...)
}

// contentFields is like [filterFields], without the state.
func contentFields(more ...string) []string {
	return append([]string{"id", "key", "emptykey", "topic", "type", "header", "error", "exact", "enqueued-since"}, more...)
}

// search is a filter, and the fields that it was read from.
type search struct {
	outbox.Filter
	limit  int
	fields url.Values
}

// searchOf parses the result of [parseQuery]. It accepts the given states.
func searchOf(q url.Values, states []string) (s search, err error) {
	s.fields = maps.Clone(q)
	for _, name := range []string{"all", "limit", "in", "after"} { // these narrow no list
		s.fields.Del(name)
	}
	s.Filter = outbox.Filter{
		All: q.Has("all"), States: q["state"], Key: q.Get("key"), EmptyKey: q.Has("emptykey"),
		Topic: q.Get("topic"), Type: q.Get("type"), Error: q.Get("error"), ExactError: q.Has("exact"),
	}
	if s.Key != "" { // the form's box stays checked while an operator types a key
		s.EmptyKey = false
		s.fields.Del("emptykey")
	}
	for _, state := range s.States {
		if !slices.Contains(states, state) {
			return s, unreadable("state", "Use one of these here: "+strings.Join(states, ", ")+".")
		}
	}
	if q.Has("id") {
		s.IDs, err = idsOf(strings.Join(q["id"], " "))
		if err != nil {
			return s, err
		}
	}
	if q.Has("header") {
		name, value, err := selection.ParseHeader(q.Get("header"))
		if err != nil {
			return s, unreadable("header", "It "+err.Error()+".")
		}
		s.Headers = map[string]string{name: value}
	}
	if q.Has("limit") {
		s.limit, err = strconv.Atoi(q.Get("limit"))
		if err != nil || s.limit < 1 {
			return s, unreadable("limit", "Give a number above 0, or nothing for all.")
		}
	}
	err = setTimes(&s.Filter, q)
	return s, err
}

var errID = unreadable("id", "Give a UUID, for example 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11.")

// idsOf parses one or more ids.
func idsOf(list string) (ids []uuid.UUID, _ error) {
	for _, text := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		id, err := uuid.Parse(text)
		if err != nil || len(text) != 36 {
			return nil, errID
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return nil, errID
	}
	return ids, nil
}

// setTimes reads the time bounds of f from q.
func setTimes(f *outbox.Filter, q url.Values) (err error) {
	for _, bound := range []struct {
		field, name string
		age         *time.Duration
		at          *time.Time
	}{
		{"since", "beginning", &f.Since, &f.DoneSince},
		{"until", "end", &f.Until, &f.DoneUntil},
		{"older", "age", &f.OlderThan, &f.EnqueuedBefore},
		{"enqueued-since", "time", &f.EnqueuedWithin, &f.EnqueuedSince},
	} {
		*bound.age, *bound.at, err = boundOf(bound.name, q.Get(bound.field))
		if err != nil {
			return err
		}
	}
	if bounds := f.At(time.Now()); !bounds.DoneUntil.IsZero() && bounds.DoneUntil.Before(bounds.DoneSince) {
		return unreadable("time", "The beginning is not before the end, so nothing could match: the larger age is the earlier one.")
	}
	return nil
}

// boundOf parses a field that holds an age or a timestamp, or is empty.
func boundOf(field, value string) (age time.Duration, at time.Time, err error) {
	if !strings.Contains(value, ":") {
		age, err = durationOf(field, value)
		if err != nil {
			err = unreadable(field, "Give an age above 0 such as 2h30m, or a time such as 2030-01-31 15:04:05.")
		}
		return age, at, err
	}
	if at, err = timestamp.Parse(value + " UTC"); err == nil { // as the page shows times
		return 0, at, nil
	}
	at, err = timestamp.Parse(value)
	if err != nil {
		return 0, at, unreadable(field, "It "+err.Error()+".")
	}
	return 0, at, nil
}

// Form returns the form of that name, filled in with the search.
func (s search) Form(name string) form {
	values := maps.Clone(s.fields)
	if s.limit > 0 {
		values.Set("limit", strconv.Itoa(s.limit))
	}
	return form{name, values}
}

// Has reports whether a state is selected.
func (s search) Has(state string) bool { return slices.Contains(s.States, state) }

// Narrow reports whether the search excludes any message.
func (s search) Narrow() bool { return !s.IsEmpty() }

// ofContent reports whether the search filters by more than the state.
func (s search) ofContent() bool {
	f := s.Filter
	f.States = nil
	return !f.IsEmpty()
}

// Encode returns the search as a query string.
func (s search) Encode() template.URL { return encoded(s.fields) }

// After returns the query for the page after m.
func (s search) After(m *outbox.Parked) template.URL {
	q := maps.Clone(s.fields)
	q.Set("in", m.State)
	q.Set("after", strconv.FormatInt(m.Pos, 10))
	return encoded(q)
}

// OnlyDead reports whether an action takes only the dead ones of the listed messages.
func (s search) OnlyDead() bool { return len(s.States) == 0 && len(s.IDs) == 0 }

// Target says which messages an action takes.
func (s search) Target() string {
	switch {
	case !s.Narrow():
		return "all dead"
	case s.OnlyDead():
		return "the dead that match"
	}
	return "what matches"
}

// For returns the query for an action on the [search.Target].
func (s search) For(action string) template.URL {
	q := maps.Clone(s.fields)
	switch {
	case s.OnlyDead():
		q.Set("state", outbox.Dead)
	case len(s.States) == 0 && action == outbox.ActionDiscard:
		q["state"] = states // ids alone would also take ready messages, which are not listed
	}
	return encoded(q)
}

// keyQuery returns the query for the messages of a key.
func keyQuery(key string) template.URL {
	if key == "" {
		return "emptykey=1"
	}
	return encoded(url.Values{"key": {key}})
}
