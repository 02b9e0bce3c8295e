package oracle

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/peek"
)

// Rendered returns every statement of a store, for the golden files.
func Rendered(s dialect.Store) string {
	l := peek.List(s)
	for _, st := range Statements(s) {
		l.Add(st.Name, st.Text)
	}
	return l.String()
}

// Text is a statement under its name in the golden files.
type Text struct{ Name, Text string }

// Statements returns every statement except the schema's. Filters have all their conditions, and
// lists have ten elements.
func Statements(s dialect.Store) []Text { return StatementsFor(s, 1, 10) }

// StatementsFor is Statements for the given numbers of ids in a filter and of elements in a list.
func StatementsFor(s dialect.Store, ids, elements int) (list []Text) {
	store := s.(*store)
	every := peek.EveryCondition(ids)
	every.States = []string{dialect.Retry} // adds the condition on shelves
	parked, done := store.filters().Parked(every), store.filters().Done(every)
	v := reflect.ValueOf(&store.sql).Elem()
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		switch v.Field(i).Type() {
		case reflect.TypeFor[string]():
			list = append(list, Text{name, v.Field(i).String()})
		case reflect.TypeFor[filtered]():
			where := parked
			switch name {
			case "chooseReplay":
				where = done
			case "requeueLanes", "chooseRequeue":
				where = store.filters().Requeue(every)
			case "chooseExcept", "ready":
				where = new(exceptKeys(make([]int64, ids)))
			case "findReady":
				where = store.filters().Ready(every)
			case "dueHeads":
				where = new(exceptPaused(dialect.Limit{
					Paused: slices.Repeat([]string{"t"}, ids), PausedTypes: slices.Repeat([]dialect.TopicType{{Topic: "t", Type: "y"}}, ids),
				}))
			}
			list = append(list, Text{name, peek.Field[filtered](&store.sql, name).with(where)})
		case reflect.TypeFor[listed]():
			q := peek.Field[listed](&store.sql, name)
			text, _ := q.with(min(elements, q.most()))
			list = append(list, Text{name, text})
		}
	}
	return list
}

// ErrSurfaceWaits is Surface's error after it has waited for SurfaceWait.
var ErrSurfaceWaits = errSurfaceWaits

// SurfaceWait is how long Surface waits for a producer.
const SurfaceWait = surfaceWait

// StatementsOf returns the statements of a version of the schema.
func StatementsOf(s dialect.Store, version int) []string { return s.(*store).statementsOf(version) }

// TooOld returns what is wrong with a server's version.
var TooOld = tooOld

// Complete returns a DSN with the defaults added.
func Complete(dsn string) (string, error) {
	a, _, err := complete(dsn)
	if err != nil {
		return "", err
	}
	return a.url.String(), nil
}

// MostInList is the maximum length of a list.
const MostInList = mostInList

// Micros converts a duration to a statement's argument.
var Micros = micros

// RenderedUpkeep returns the grants, and the rare statements that Bind does not render.
func RenderedUpkeep(s dialect.Store) string {
	var l peek.Listing
	ready := s.(*store).name("{ready}")
	grants, _ := s.(*store).Grants(dialect.GrantOptions{Plain: true, Names: map[string]string{"reader": "billing", "subscriber": "warehouse"}}) // routines.sql has the rest
	l.Add("grants", grants)
	l.Add("reads", readsSQL)
	l.Add("listRoutines", routinesSQL)
	l.Add("compileErrors", compileErrorsSQL)
	l.Add("draw", fmt.Sprintf(drawSQL, quote("sequence")))
	l.Add("increment", fmt.Sprintf(incrementSQL, ready, "seq", 9))
	l.Add("allocate", fmt.Sprintf(allocateSQL, ready))
	return l.String()
}

// RenderedWatch returns the statements that find and watch outboxes, for the golden files. Each list has t twice.
func RenderedWatch(t dialect.Tables) string {
	var l peek.Listing
	beats := []dialect.Heartbeat{{Tables: t}, {Tables: t}}
	l.Add("findSchemas", findSchemasSQL)
	l.Add("allSchemas", allSchemasSQL)
	l.Add("lockRosters", renderLockRosters(beats))
	l.Add("lockRelays", renderLockRelays(beats))
	l.Add("renew", renderRenew(beats))
	l.Add("look", renderWatch([]dialect.Tables{t, t}))
	l.Add("locked", expand(watchLockedSQL, t))
	return l.String()
}
