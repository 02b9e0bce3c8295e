package postgres

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/peek"
)

// Rendered returns every statement of a store, for the golden files.
func Rendered(s dialect.Store) string {
	store, l := s.(*store), peek.List(s)
	all := peek.EveryCondition(1)
	parked, done := store.filters().Parked(all), store.filters().Done(all)
	v, plain := reflect.ValueOf(store.sql), reflect.ValueOf(render(dialect.Tables{Prefix: "outbox", Lanes: 1}, unchanged))
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		if v.Field(i).Kind() == reflect.String {
			l.Add(name, v.Field(i).String())
			continue
		}
		q := sqlstore.Filtered{Head: v.Field(i).Field(0).String(), Tail: v.Field(i).Field(1).String()}
		text := plain.Field(i).Field(0).String() + plain.Field(i).Field(1).String()
		own := 0
		for strings.Contains(text, fmt.Sprint("$", own+1)) {
			own++
		}
		if name == "replay" || name == "replayable" {
			l.Add(name, q.Numbered(done, "$", own))
		} else {
			l.Add(name, q.Numbered(parked, "$", own))
		}
	}
	return l.String()
}

// Channel returns the channel on which relays of the tables listen.
var Channel = channel

// Portable prepares arguments for any driver.
var Portable = portable
