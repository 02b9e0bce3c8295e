package postgres

import (
	"strings"

	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Grants implements [dialect.Granter].
func (s *store) Grants() string {
	text := sqlstore.Script(files, "schema/grants.sql")
	schema, usage := "", ""
	if s.tables.Schema != "" {
		schema = "{schema}."
		usage = "\n-- Without it the tables are not even found.\n" +
			"GRANT USAGE ON SCHEMA {schema} TO outbox_producer, outbox_relay, outbox_operator, outbox_consumer;\n"
	}
	// The server names the sequence of an identity after its table and column.
	return s.name(strings.ReplaceAll(text, "{sequence:", schema+"{name:") + usage)
}
