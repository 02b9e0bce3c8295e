package sqlroutine

import (
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/engines/optional"
)

// Tools lists the migration tools that [Script] writes for.
var Tools = []string{"goose", "golang-migrate", "atlas", "flyway", "liquibase", "alembic"}

// Header returns the lines that a tool needs at the top of each migration.
func Header(tool string) string {
	switch tool {
	case "goose":
		return "-- +goose Up\n\n"
	case "liquibase":
		return "-- liquibase formatted sql\n\n" // MySQL's comments need the space
	}
	return ""
}

// Script returns a script that creates all routines, for one of [Tools] or else for the engine's command-line client.
// They disagree on how to end a statement that contains semicolons.
func Script(e optional.Routines, tool string) string {
	statements := slices.Clone(e.Before)
	for _, r := range e.All {
		statements = append(statements, r.Create...)
	}
	statements = append(statements, e.After...)
	if tool == "alembic" {
		return alembic(statements)
	}
	if e.Atomic && tool == "" { // the tools begin their own
		statements = slices.Concat([]string{"BEGIN"}, statements, []string{"COMMIT"})
	}
	// Liquibase gets one changeset, so that a retry prepares its session again. The comments stay, because one may be a routine's mark.
	const changeset = "-- changeset outbox:routines stripComments:false "
	head := Header(tool)
	switch {
	case e.Frame != nil && (tool == "" || tool == "atlas" || tool == "flyway"): // these read the clients' delimiters
		return e.Preface + e.Frame(statements)
	case e.Frame != nil && tool == "liquibase":
		return head + changeset + "endDelimiter:/\n" + e.Preface + strings.Join(statements, "\n/\n\n") + "\n/\n"
	case tool == "liquibase":
		head += changeset + "splitStatements:false\n" // the driver finds the statements' ends
	}
	var parts []string
	for _, statement := range statements {
		if tool == "golang-migrate" && e.Embed != nil { // it sends the file as one batch
			statement = e.Embed(statement)
		}
		statement = strings.TrimSuffix(statement, ";") + ";\n"
		if tool == "goose" {
			statement = "-- +goose StatementBegin\n" + statement + "-- +goose StatementEnd\n"
		}
		parts = append(parts, statement)
	}
	return head + e.Preface + strings.Join(parts, "\n")
}
