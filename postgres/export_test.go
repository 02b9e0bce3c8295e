package postgres

import (
	"database/sql"
	"fmt"
	"reflect"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Rendered returns every statement of a store, for the golden files.
func Rendered(s dialect.Store) string {
	store := s.(*store)
	var b strings.Builder
	write := func(name, text string) {
		fmt.Fprintf(&b, "-- %s --\n%s\n\n", name, strings.TrimSpace(text))
	}
	for _, step := range store.Steps() {
		write(fmt.Sprintf("step %d: %s", step.Version, step.Name), step.SQL)
	}
	// The statements with a filter, with all its conditions.
	all := dialect.Filter{
		IDs: make([][16]byte, 1), Key: sql.Null[string]{Valid: true}, Topic: "t", Type: "t", States: []string{dialect.Dead}, Outcome: dialect.Published,
	}
	parked, done := store.filters().Parked(all), store.filters().Done(all)
	v, plain := reflect.ValueOf(store.sql), reflect.ValueOf(render(dialect.Tables{Prefix: "outbox", Lanes: 1}))
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		if v.Field(i).Kind() == reflect.String {
			write(name, v.Field(i).String())
			continue
		}
		q := sqlstore.Filtered{Head: v.Field(i).Field(0).String(), Tail: v.Field(i).Field(1).String()}
		text := plain.Field(i).Field(0).String() + plain.Field(i).Field(1).String()
		own := 0
		for strings.Contains(text, fmt.Sprint("$", own+1)) {
			own++
		}
		if name == "replay" || name == "replayable" {
			write(name, q.Numbered(done, "$", own))
		} else {
			write(name, q.Numbered(parked, "$", own))
		}
	}
	return b.String()
}

// SurfacedTwice is the reason of a message that surfaced twice.
const SurfacedTwice = sqlstore.SurfacedTwice

// Channel is the channel on which relays of the tables are woken.
var Channel = channel

// Portable prepares arguments for any driver.
var Portable = portable
