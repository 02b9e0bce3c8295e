package verification

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	operators "github.com/outbox-suite/outbox/internal/operators/selection"
)

// A selection picks the messages to verify from the pages of a log.
type selection struct {
	outbox.Filter
	topics []string
	seen   map[[16]byte]bool // for each of the filter's ids
}

func newSelection(topics []string, f outbox.Filter) (*selection, error) {
	rest := f
	rest.All, rest.IDs, rest.Key, rest.EmptyKey, rest.Topic, rest.Type, rest.Headers = false, nil, "", false, "", "", nil
	if !rest.IsEmpty() {
		return nil, &outbox.InvalidError{Field: "filter", Reason: fmt.Sprintf("has %s: select only by id, key, topic, type or header, and give the span beside it", rest)}
	}
	if f.Topic != "" && !slices.Contains(topics, f.Topic) {
		return nil, &outbox.InvalidError{Field: "topic", Reason: fmt.Sprintf("is %q, which is not one of the producer's topics", f.Topic)}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Headers)) {
		if err := operators.CheckHeader(name, f.Headers[name]); err != nil {
			return nil, &outbox.InvalidError{Field: "header", Reason: err.Error()}
		}
	}
	s := &selection{Filter: f, topics: topics, seen: make(map[[16]byte]bool)}
	for _, id := range f.IDs {
		s.seen[id] = false
	}
	return s, nil
}

// of returns the selected entries. It reuses the page.
func (s *selection) of(ctx context.Context, log *donelog.Log, page []donelog.Entry) ([]donelog.Entry, error) {
	page, err := log.WithHeaders(ctx, slices.DeleteFunc(page, func(e donelog.Entry) bool { return !s.accepts(&e) }), s.Headers)
	for i := 0; i < len(page) && len(s.seen) > 0; i++ {
		s.seen[page[i].ID] = true
	}
	return page, err
}

func (s *selection) accepts(e *donelog.Entry) bool {
	_, named := s.seen[e.ID]
	switch {
	case len(s.seen) > 0 && !named:
		return false
	case (s.Key != "" || s.EmptyKey) && (!e.Key.Valid || e.Key.V != s.Key):
		return false
	case s.Topic != "" && e.Topic != s.Topic, s.Type != "" && e.Type != s.Type:
		return false
	}
	return slices.Contains(s.topics, e.Topic)
}

// unseen counts the filter's ids that no page has had.
func (s *selection) unseen() (n int) {
	for _, seen := range s.seen {
		if !seen {
			n++
		}
	}
	return n
}
