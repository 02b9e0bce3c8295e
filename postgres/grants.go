package postgres

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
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
	return s.name(strings.ReplaceAll(text, "{sequence:", schema+"{name:")+usage) + dialect.Expand(citusGrantsSQL, s.tables, escape) + s.routineGrants()
}

// citusGrantsSQL looks the sequences up, because partitioning gives done a new one. See routineGrants for its semicolons.
const citusGrantsSQL = `
-- Only on Citus: a role that inserts also needs the table's sequence.
DO $$ BEGIN IF to_regclass('pg_catalog.pg_dist_partition') IS NOT NULL THEN EXECUTE format(
    'GRANT USAGE ON SEQUENCE %s, %s TO outbox_producer, outbox_relay, outbox_operator',
    pg_get_serial_sequence(pg_typeof(NULL::{ready})::text, 'seq'), pg_get_serial_sequence(pg_typeof(NULL::{parked})::text, 'pos')); EXECUTE format(
    'GRANT USAGE ON SEQUENCE %s TO outbox_relay, outbox_operator',
    pg_get_serial_sequence(pg_typeof(NULL::{done})::text, 'pos')); END IF; END $$;
`

// routineGrants returns the grants of the routines. No line inside the block ends with a semicolon, because
// migration tools would end the statement there.
func (s *store) routineGrants() string {
	forms := func(suffix string, payloads ...string) (list []string) {
		for _, payload := range payloads {
			list = append(list, sqlstore.Object(s.tables, escape, suffix)+routineParts.Replace("(text, text, text, "+payload+", {types})"))
		}
		return list
	}
	enqueue := append(forms("enqueue", "text", "json", "jsonb", "bytea"), forms("enqueue_bytes", "bytea", "text")...)
	first := `GRANT EXECUTE ON FUNCTION
    ` + strings.Join(enqueue, ",\n    ") + `
    TO outbox_producer; GRANT EXECUTE ON FUNCTION ` + sqlstore.Object(s.tables, escape, "inbox_record") + `(text, text)
    TO outbox_consumer`
	cancel := `GRANT EXECUTE ON FUNCTION ` + sqlstore.Object(s.tables, escape, "cancel") + `(uuid)
    TO outbox_producer`
	return `
-- The routines, if they exist. They run with the caller's rights, so by default everyone may call them.
-- Citus would pass these grants to its workers without quoting the names. Only its coordinator needs them.` +
		fmt.Sprintf(routineGrantSQL, first) + fmt.Sprintf(routineGrantSQL, cancel) + "\n"
}

// routineGrantSQL is a format that takes GRANT statements. An exception also restores the setting.
const routineGrantSQL = `
DO $$ DECLARE was text = current_setting('citus.enable_ddl_propagation', true); BEGIN
    PERFORM set_config('citus.enable_ddl_propagation', 'off', true) WHERE was IS NOT NULL; %s; PERFORM
    set_config('citus.enable_ddl_propagation', was, true) WHERE was IS NOT NULL; EXCEPTION WHEN undefined_function THEN NULL; END $$;`
