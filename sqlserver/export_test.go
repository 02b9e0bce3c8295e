package sqlserver

import (
	"reflect"

	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/peek"
)

// Rendered returns every statement of a store, for the golden files.
func Rendered(s dialect.Store) string {
	store, l := s.(*store), peek.List(s)
	grants, _ := store.Grants(dialect.GrantOptions{Names: map[string]string{"reader": "billing", "subscriber": "warehouse"}})
	l.Add("grants", grants)
	l.Add("countPosIndexes", countPosIndexesSQL)
	l.Add("indexPos", store.name(indexPosSQL))
	l.Add("session", sessionSQL)
	l.Add("reads", readsSQL)
	l.Add("listRoutines", routinesSQL)
	for name, text := range Statements(s) {
		l.Add(name, text)
	}
	return l.String()
}

// Statements yields every statement except the schema's, in order. Filters have all their conditions.
func Statements(s dialect.Store) func(yield func(name, text string) bool) {
	store := s.(*store)
	all := peek.EveryCondition(1)
	all.States = append(all.States, dialect.Retry)
	parked, done := store.filters().Parked(all), store.filters().Done(all)
	// own maps a statement to the number of its parameters that precede the filter's.
	own := map[string]int{"parked": 2, "chooseRequeue": 2, "chooseDiscard": 2, "chooseReplay": 6, "findReady": 3}
	v := reflect.ValueOf(store.sql)
	return func(yield func(name, text string) bool) {
		for i := range v.NumField() {
			name, text := v.Type().Field(i).Name, ""
			if v.Field(i).Kind() == reflect.String {
				text = v.Field(i).String()
			} else {
				q := sqlstore.Filtered{Head: v.Field(i).Field(0).String(), Tail: v.Field(i).Field(1).String()}
				f := parked
				switch name {
				case "chooseReplay":
					f = done
				case "findReady":
					f = store.filters().Ready(all)
				}
				text = q.Numbered(f, "@p", own[name])
			}
			if !yield(name, text) {
				return
			}
		}
	}
}

// StatementsOf returns the statements of a version of the schema.
func StatementsOf(s dialect.Store, version int) []string { return s.(*store).statementsOf(version) }

// Findings returns what is wrong with a server and database of these properties.
func Findings(version string, edition, compatibility, delayed int, updateability string) (found diagnose.Report) {
	v := server{version: version, edition: edition, compatibility: compatibility, delayed: delayed, updateability: updateability}
	v.inspect(&found)
	return found
}

// Parse reads a DSN.
func Parse(dsn string) (msdsn.Config, error) { return parse(dsn) }

// Adopt applies the settings of other clients.
var Adopt = adopt

// Micros converts a duration to a statement's argument.
var Micros = sqlstore.Micros

// Write runs a function in one of the store's transactions.
var Write = write

// RenderedWatch returns the statements that find and watch outboxes, for the golden files. Each list has t twice.
func RenderedWatch(t dialect.Tables) string {
	var l peek.Listing
	beats := []dialect.Heartbeat{{Tables: t}, {Tables: t}}
	l.Add("findSchemas", findSchemasSQL)
	l.Add("allSchemas", allSchemasSQL)
	l.Add("sessionSchema", sessionSchemaSQL)
	l.Add("watchSettings", watchSettingsSQL)
	l.Add("renew", renderRenew(beats))
	l.Add("look", renderWatch([]dialect.Tables{t, t}))
	l.Add("locked", expand(watchLockedSQL, t))
	return l.String()
}
