package mysql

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
	v := reflect.ValueOf(store.sql)
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		switch {
		case v.Field(i).Kind() == reflect.String && (name == "insert" || name == "schedule"):
			row := map[string]string{"insert": insertRow, "schedule": scheduleRow}[name]
			write(name, v.Field(i).String()+row+", "+row)
		case name == "nextRevision":
			write(name, v.Field(i).String()+nextRevisionRow+", "+nextRevisionRow+nextRevisionEnd)
		case v.Field(i).Kind() == reflect.String:
			write(name, v.Field(i).String())
		default:
			q := sqlstore.Filtered{Head: v.Field(i).Field(0).String(), Tail: v.Field(i).Field(1).String()}
			switch name {
			case "chooseReplay":
				write(name, q.With(done))
			case "fenceRound":
				write(name, q.With(leased(make([]dialect.Delivered, 2))))
			case "renewRound":
				write(name, q.With(among("lane", []int{0, 2})))
			case "readRound":
				write(name, q.With(wanted(dialect.Round{Lanes: []int{0, 2}, Skip: []dialect.Ref{{Place: 7}, {Place: 42}}})))
			case "dueHeads":
				write(name, q.With(dueFilter(dialect.Limit{Except: []int64{-1, 2}, Paused: []string{"a", "b"}})))
			case "readyExcept":
				write(name, q.With(except(dialect.Limit{Except: []int64{-1, 2}})))
			default:
				write(name, q.With(parked))
			}
		}
	}
	write("oldest", store.oldest(42))
	return b.String()
}

// SurfacedTwice is the reason of a message that surfaced twice.
const SurfacedTwice = sqlstore.SurfacedTwice

// TooOld says what is wrong with a server's version.
var TooOld = tooOld

// NextSeq is the number of the next row by the statement that would create the table.
var NextSeq = nextSeq

// Parse parses a DSN.
var Parse = parse
