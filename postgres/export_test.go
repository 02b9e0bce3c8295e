package postgres

import (
	"fmt"
	"iter"
	"maps"
	"reflect"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/peek"
)

// Rendered returns every statement of a store, for the golden files.
func Rendered(s dialect.Store) string {
	store, l := s.(*store), peek.List(s)
	for name, text := range store.texts(store.sql) {
		l.Add(name, text)
	}
	return l.String()
}

// RenderedForCitus returns the statements that forCitus changes, and those that only Citus gets.
func RenderedForCitus(s dialect.Store) string {
	store, l := s.(*store), new(peek.Listing)
	plain := maps.Collect(store.texts(store.sql))
	for name, text := range store.texts(render(store.tables, forCitus)) {
		if text != plain[name] {
			l.Add(name, text)
		}
	}
	for name, text := range store.texts(renderCitus(store.tables)) {
		l.Add(name, text)
	}
	return l.String()
}

// texts yields the statements of the struct q by name. Those with a filter get every condition.
func (s *store) texts(q any) iter.Seq2[string, string] {
	all := peek.EveryCondition(1)
	v := reflect.ValueOf(q)
	text := func(i int, name string) string {
		if v.Field(i).Kind() == reflect.String {
			return v.Field(i).String()
		}
		q := sqlstore.Filtered{Head: v.Field(i).Field(0).String(), Tail: v.Field(i).Field(1).String()}
		whole := q.Head + q.Tail
		own := 0
		for strings.Contains(whole, fmt.Sprint("$", own+1)) {
			own++
		}
		if name == "replay" || name == "replayable" || name == "citusReplay" {
			return filtered(q, s.filters().Done(all), own)
		}
		return filtered(q, s.filters().Parked(all), own)
	}
	return func(yield func(string, string) bool) {
		for i := range v.NumField() {
			name := v.Type().Field(i).Name
			if !yield(name, text(i, name)) {
				return
			}
		}
	}
}

// Channel returns the channel on which relays of the tables listen.
var Channel = channel

// Portable prepares arguments for any driver.
var Portable = portable
