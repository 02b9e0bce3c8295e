package mysql

import (
	"reflect"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/peek"
)

// Rendered returns every statement of a store, for the golden files.
func Rendered(s dialect.Store) string {
	store, l := s.(*store), peek.List(s)
	all := peek.EveryCondition(1)
	parked, done := store.filters().Parked(all), store.filters().Done(all)
	v := reflect.ValueOf(store.sql)
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		switch {
		case v.Field(i).Kind() == reflect.String && (name == "insert" || name == "schedule"):
			row := map[string]string{"insert": insertRow, "schedule": scheduleRow}[name]
			l.Add(name, v.Field(i).String()+row+", "+row)
		case name == "nextRevision":
			l.Add(name, v.Field(i).String()+nextRevisionRow+", "+nextRevisionRow+nextRevisionEnd)
		case v.Field(i).Kind() == reflect.String:
			l.Add(name, v.Field(i).String())
		default:
			q := sqlstore.Filtered{Head: v.Field(i).Field(0).String(), Tail: v.Field(i).Field(1).String(), HeadByID: v.Field(i).Field(2).String()}
			switch name {
			case "chooseReplay":
				l.Add(name, q.With(done))
			case "fenceRound":
				l.Add(name, q.With(leased(make([]dialect.Delivered, 2))))
			case "renewRound":
				l.Add(name, q.With(among("lane", []int{0, 2})))
			case "readRound":
				l.Add(name, q.With(wanted(dialect.Round{Lanes: []int{0, 2}, Skip: []dialect.Ref{{Place: 7}, {Place: 42}}})))
			case "dueHeads":
				l.Add(name, q.With(dueFilter(dialect.Limit{Except: []int64{-1, 2}, Paused: []string{"a", "b"}})))
			case "readyExcept":
				l.Add(name, q.With(except(dialect.Limit{Except: []int64{-1, 2}})))
			default:
				l.Add(name, q.With(parked))
			}
		}
	}
	l.Add("oldest", store.oldest(42))
	l.Add("shelves", store.shelves(1))
	return l.String()
}

// TooOld returns what is wrong with a server's version.
var TooOld = tooOld

// NextSeq reads the next seq from the output of SHOW CREATE TABLE.
var NextSeq = nextSeq

// Parse parses a DSN.
var Parse = parse
