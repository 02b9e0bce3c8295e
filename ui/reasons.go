package ui

import (
	"cmp"
	"context"
	"html/template"
	"net/url"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

const (
	// maxReasons is how many parked messages the summary of reasons covers.
	maxReasons   = 1000
	shownReasons = 8
)

// reasonRow counts the messages whose reasons differ only in numbers.
type reasonRow struct {
	Count                      int
	State, Topic, Type, Reason string
	// Query selects the row's messages. It is empty if no search selects only these.
	Query template.URL
}

// reasonSample holds the reasons of the newest parked messages.
type reasonSample struct {
	All []dialect.ParkedReason
	// Mixed is set if there are both retries and shelved messages. The sample may then take one for the other.
	Mixed bool
}

// viewReasons reads a sample. The engine calls shelved messages retries. One that
// has failed before keeps its reason, so it is known as shelved only if there are no true retries.
func (p *Page) viewReasons(ctx context.Context) (reasonSample, error) {
	all, err := engine.Of(p.box).ViewReasons(ctx, p.box.DB(), maxReasons)
	if err != nil {
		return reasonSample{}, err
	}
	some, err := p.box.Store().Stats(ctx, p.box.DB(), 1)
	for i, a := range all {
		mayBeShelved := a.State == outbox.Retry && some.Shelved > 0
		if mayBeShelved && (frozen.KindOf(a.Reason) == frozen.Shelved || some.Retry == 0) {
			all[i].State = outbox.Shelved
		}
	}
	return reasonSample{All: all, Mixed: some.Retry > 0 && some.Shelved > 0}, err
}

// Partial reports whether more messages may be parked than the sample holds.
func (s reasonSample) Partial() bool { return len(s.All) == maxReasons }

// rows returns the largest groups in the given states, or in all.
func (s reasonSample) rows(states []string) []reasonRow {
	unwanted := func(a dialect.ParkedReason) bool { return len(states) > 0 && !slices.Contains(states, a.State) }
	rows := reasons(slices.DeleteFunc(slices.Clone(s.All), unwanted))
	for i, row := range rows {
		rows[i].Query = s.query(row)
	}
	return rows
}

// query returns a search that selects the messages of row and no others, if there is one.
func (s reasonSample) query(row reasonRow) template.URL {
	if row.Topic == "" || !isText(row.Topic) || !isText(row.Type) || !isText(row.Reason) {
		return ""
	}
	states := []string{row.State}
	if s.Mixed && (row.State == outbox.Retry || row.State == outbox.Shelved) {
		states = []string{outbox.Retry, outbox.Shelved}
	}
	selectsRow := func(matches func(reason string) bool) bool {
		n := 0
		for _, a := range s.All {
			if a.Topic == row.Topic && (row.Type == "" || a.Type == row.Type) && slices.Contains(states, a.State) && matches(a.Reason) {
				n++
			}
		}
		return n == row.Count
	}
	q := url.Values{"state": states, "topic": {row.Topic}}
	if row.Type != "" {
		q.Set("type", row.Type)
	}
	if selectsRow(func(reason string) bool { return reason == row.Reason }) {
		q.Set("error", row.Reason)
		q.Set("exact", "1")
		return encoded(q)
	}
	if s.Partial() {
		return "" // a part of the reason may also occur in reasons outside the sample
	}
	// All reasons of the row contain the texts between the numbers.
	parts := strings.Split(withoutNumbers(row.Reason), "#")
	slices.SortStableFunc(parts, func(a, b string) int { return len(b) - len(a) })
	for _, part := range parts {
		if part != "" && selectsRow(func(reason string) bool { return strings.Contains(reason, part) }) {
			q.Set("error", part)
			return encoded(q)
		}
	}
	return ""
}

// reasons groups reasons that differ only in numbers, by state and then most frequent first.
func reasons(all []dialect.ParkedReason) []reasonRow {
	byKind := make(map[dialect.ParkedReason]int)
	var rows []reasonRow
	for _, a := range all {
		if a.Reason == "" {
			continue
		}
		kind := dialect.ParkedReason{State: a.State, Topic: a.Topic, Type: a.Type, Reason: withoutNumbers(a.Reason)}
		at, ok := byKind[kind]
		if !ok {
			at = len(rows)
			byKind[kind] = at
			rows = append(rows, reasonRow{State: a.State, Topic: a.Topic, Type: a.Type, Reason: a.Reason})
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
