package ui_test

import (
	"context"
	"html"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

// searching notes the states whose parked messages are searched for.
type searching struct {
	dialect.Dialect
	states *[]string
}

func (s searching) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := s.Dialect.Bind(tables)
	return searchingStore{store, s.states}, err
}

type searchingStore struct {
	dialect.Store
	states *[]string
}

func (s searchingStore) Unwrap() dialect.Store { return s.Store }

func (s searchingStore) Parked(ctx context.Context, db dialect.DB, f dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	*s.states = append(*s.states, f.States...)
	return s.Store.Parked(ctx, db, f, after, limit)
}

func TestListDoesNotReadAWholeBacklog(t *testing.T) {
	plain := uitest.NewBox(t, 2)
	uitest.Put(t, plain, slices.Repeat([]outbox.Message{{Topic: "orders", Type: "placed", Delay: time.Hour}}, 1001)...)
	var searched []string
	box, err := outbox.New(plain.DB(), searching{plain.Dialect(), &searched}, outbox.Config{Lanes: 2})
	if err != nil {
		t.Fatal(err)
	}
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	c.sees(html.UnescapeString(c.get("/parked")), `"total">1,000+<`)
	c.sees(html.UnescapeString(c.get("/parked?state=scheduled")), `"total">1,000+<`)
	if !slices.Equal(slices.Compact(searched), []string{outbox.Scheduled}) {
		t.Errorf("the page searched for %v, want only the state that has messages", searched)
	}
}
